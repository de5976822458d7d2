//! Interns strings as dense ids, in order of first appearance.
//!
//! Readers look up a field name, a process and a key in every record, so a lookup hashes the text
//! and does not allocate.

use super::intern_index::{InternIndex, hash};

#[derive(Clone, Debug, Default)]
pub(crate) struct TextInterner {
    texts: Vec<String>,
    index: InternIndex,
    /// The position in `texts` of each entry of `index`.
    indexed: Vec<u32>,
}

impl TextInterner {
    pub(crate) fn intern(&mut self, text: &str) -> u32 {
        let known = |entry: u32| self.texts[self.indexed[entry as usize] as usize].as_str();
        let is_same = |entry| known(entry) == text;
        match self.index.find_or_add(hash_text(text), is_same, |entry| hash_text(known(entry))) {
            Ok(entry) => self.indexed[entry as usize],
            Err(_) => {
                let id = self.push_distinct(text.to_owned());
                self.indexed.push(id);
                id
            }
        }
    }

    /// Adds a text under an id that [`Self::intern`] never returns.
    pub(crate) fn push_distinct(&mut self, text: String) -> u32 {
        self.texts.push(text);
        u32::try_from(self.texts.len()).expect("fewer than four billion interned texts") - 1
    }

    pub(crate) fn text(&self, id: u32) -> &str {
        &self.texts[id as usize]
    }
}

fn hash_text(text: &str) -> u64 {
    let (words, rest) = text.as_bytes().as_chunks::<8>();
    let tail = rest.iter().fold(1, |tail, byte| tail << 8 | u64::from(*byte));
    words.iter().fold(hash(&[tail]), |sum, word| hash(&[sum ^ u64::from_le_bytes(*word)]))
}
