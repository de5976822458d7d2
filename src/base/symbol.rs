//! Interned names: the names that users choose for components, events, fields and rules.
//!
//! ```text
//!   "order" ──Symbol::new──▶ Symbol(hash) ──as_str──▶ "order"
//! ```
//!
//! A symbol is the hash of its text, so it is the same in every thread and process and can be part
//! of a trace hash. An index into the table would depend on the order of interning.
//!
//! Limits: interned text is never freed, so intern only names, not data that grows with a sweep.
//! Symbols are ordered by hash; sort by [`Symbol::as_str`] for display.

use super::{
    digest::hash_text, settings::Described, settings::SettingsSchema, table::StableHashMap,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    any::Any,
    cell::RefCell,
    collections::BTreeMap,
    fmt,
    sync::{
        LazyLock, PoisonError, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The low bits that are clear in every symbol. Encodings keep a type tag there.
pub(crate) const TAG_MASK: u64 = 0b11;

/// The bytes that an interned text takes beyond its own, roughly.
pub(super) const ENTRY_BYTES: usize = 96;

static TEXTS: RwLock<BTreeMap<u64, &'static str>> = RwLock::new(BTreeMap::new());
/// The memory that `TEXTS` takes.
static TEXT_BYTES: AtomicUsize = AtomicUsize::new(0);
static LISTS: RwLock<BTreeMap<String, &'static (dyn Any + Send + Sync)>> =
    RwLock::new(BTreeMap::new());

std::thread_local! {
    /// The part of `TEXTS` that this thread has used, so that sweeps do not contend for its lock.
    static CACHED: RefCell<StableHashMap<u64, &'static str>> = RefCell::default();
}

/// An interned name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Symbol(u64);

impl Symbol {
    /// Interns a name.
    pub(crate) fn new(text: &str) -> Self {
        let hash = hash_text(text) & !TAG_MASK;
        CACHED.with_borrow_mut(|cached| {
            if cached.get(&hash).is_none() {
                let mut texts = TEXTS.write().unwrap_or_else(PoisonError::into_inner);
                let stored = *texts.entry(hash).or_insert_with(|| {
                    TEXT_BYTES.fetch_add(text.len() + ENTRY_BYTES, Ordering::Relaxed);
                    String::leak(text.to_owned())
                });
                cached.insert(hash, stored);
            }
        });
        Self(hash)
    }

    /// Restores a symbol from [`Self::bits`], ignoring a tag.
    pub(crate) const fn from_bits(bits: u64) -> Self {
        Self(bits & !TAG_MASK)
    }

    /// Finds the name whose hash ends in these bits. It scans all names, so it is only for display.
    pub(crate) fn text_with_low_bits(bits: u32) -> Option<&'static str> {
        let texts = TEXTS.read().unwrap_or_else(PoisonError::into_inner);
        texts.iter().find(|(hash, _)| **hash as u32 == bits).map(|(_, text)| *text)
    }

    pub(crate) const fn bits(self) -> u64 {
        self.0
    }

    /// Returns the text, or `?` for bits that this process has not interned.
    pub(crate) fn as_str(self) -> &'static str {
        CACHED.with_borrow_mut(|cached| {
            if let Some(text) = cached.get(&self.0) {
                return *text;
            }
            let text = TEXTS.read().unwrap_or_else(PoisonError::into_inner).get(&self.0).copied();
            let Some(text) = text else { return "?" };
            cached.insert(self.0, text);
            text
        })
    }
}

/// The field that orders the events of a row by their commits, in place of `version`. No user's
/// field has a dot in its name.
pub(crate) static LOG_POSITION: LazyLock<Symbol> = LazyLock::new(|| "source.lsn".into());

/// Returns the memory that interned texts take. It depends on earlier runs, so no run may read it.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn interned_bytes() -> usize {
    TEXT_BYTES.load(Ordering::Relaxed)
}

/// Keeps other threads out of the tables until the result is dropped, so that a fork copies them whole.
#[cfg(unix)]
pub(crate) fn lock_tables() -> impl Sized {
    (LISTS.write(), TEXTS.write())
}

/// Returns a permanent copy of a name, for interfaces that take `&'static str`.
pub(crate) fn intern(text: &str) -> &'static str {
    Symbol::new(text).as_str()
}

/// Returns a permanent copy of a list. Equal lists share it, so reloading a scenario leaks nothing.
pub(crate) fn intern_list<T: fmt::Debug + Send + Sync + 'static>(list: Vec<T>) -> &'static [T] {
    let key = format!("{} {list:?}", std::any::type_name::<T>());
    let mut lists = LISTS.write().unwrap_or_else(PoisonError::into_inner);
    let stored: &'static dyn Any = *lists.entry(key).or_insert_with(|| Box::leak(Box::new(list)));
    stored.downcast_ref::<Vec<T>>().expect("the key names the type")
}

impl From<&str> for Symbol {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl fmt::Debug for Symbol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.as_str())
    }
}

impl fmt::Display for Symbol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// Serializes the hash, because only digests and `payload_fields` serialize symbols.
impl Serialize for Symbol {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct("Symbol", &self.0)
    }
}

/// Reads the text, as a scenario writes it.
impl<'de> Deserialize<'de> for Symbol {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::new(&String::deserialize(deserializer)?))
    }
}

impl Described for Symbol {
    fn form() -> SettingsSchema {
        String::form()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_thread_reads_the_same_text() {
        let symbol = Symbol::new("interned in one thread");
        let read = std::thread::scope(|scope| scope.spawn(|| symbol.as_str()).join().unwrap());
        assert_eq!(read, "interned in one thread");
        assert_eq!(Symbol::from_bits(symbol.bits() | TAG_MASK), symbol);
    }

    #[test]
    fn a_new_text_adds_to_the_interned_bytes() {
        let before = interned_bytes();
        let text = intern("counted once it is interned");
        assert!(before + text.len() + ENTRY_BYTES <= interned_bytes());
    }

    #[test]
    fn equal_lists_are_stored_once() {
        let first = intern_list(vec![1_u8, 2]);
        let second = intern_list(vec![1_u8, 2]);
        assert!(std::ptr::eq(first, second));
        assert_eq!(intern_list(vec![1_u16, 2]), [1, 2]);
    }
}
