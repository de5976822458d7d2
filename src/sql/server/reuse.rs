//! Decides what a run may take over from the runs before it.
//!
//! A seed must give the same run whatever ran before. `DISCARD ALL` resets most of a backend, but not
//! the names of custom settings, nor how often it has planned each query of a routine: from the sixth
//! time on, the server may choose another plan, which returns rows in another order.

use super::{Failure, Proxy, catalog::OWN_SCHEMAS, rewrite::PREFIX};
use crate::base::model_version::{Correction, ModelVersion};
use std::{
    cell::Cell,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// How a run gets the template's contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reset {
    /// By undoing the run before it, if that is possible.
    Restore,
    /// In a new database, with new backends.
    Fresh,
}

std::thread_local! {
    static RESET: Cell<Reset> = const { Cell::new(Reset::Restore) };
    static MUST_REPEAT: Cell<bool> = const { Cell::new(false) };
}

/// Whether the runs of one schema may restore their copies.
#[derive(Clone, Debug, Default)]
pub(super) struct ReusePolicy {
    is_revoked: Arc<AtomicBool>,
}

impl ReusePolicy {
    /// Only from version 4 on does the proxy notice the settings that outlast `DISCARD ALL`.
    pub(super) fn reset(&self, version: ModelVersion) -> Reset {
        let is_allowed =
            version.has(Correction::SharedBackends) && !self.is_revoked.load(Ordering::Relaxed);
        if is_allowed { RESET.get() } else { Reset::Fresh }
    }

    /// Reports that the current run, on a restored copy, may depend on earlier ones.
    pub(super) fn revoke(&self) {
        self.is_revoked.store(true, Ordering::Relaxed);
        MUST_REPEAT.set(true);
    }
}

/// Performs a run, and repeats it on fresh copies if it may have depended on earlier ones.
pub(crate) fn independently<T>(mut run: impl FnMut() -> T) -> T {
    MUST_REPEAT.set(false);
    let result = run();
    if MUST_REPEAT.get() { with_fresh_copies(run) } else { result }
}

/// Calls `function`, whose runs take over nothing. A rerun thus shows what a restore has missed.
pub(crate) fn with_fresh_copies<T>(function: impl FnOnce() -> T) -> T {
    struct Restore(Reset);
    impl Drop for Restore {
        fn drop(&mut self) {
            RESET.set(self.0);
        }
    }
    let _restore = Restore(RESET.replace(Reset::Fresh));
    function()
}

/// Returns whether an object of the schema can leave something in a backend that a later run would
/// see: a routine with a query, a cursor or a custom setting, or an expression with `set_config`.
pub(super) fn leaves_state_in_backends(proxy: &mut Proxy) -> Result<bool, Failure> {
    let sql = format!(
        "SELECT 1 FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
         WHERE {OWN_SCHEMAS} AND (
            coalesce(pg_get_function_sqlbody(p.oid), prosrc)
                ~* '[[:<:]]((?<!distinct )from|update(?!'')|merge|table|execute|open)[[:>:]]'
            OR EXISTS (SELECT FROM unnest(proconfig) setting
                WHERE setting ~ '^[^=]*[.]' AND setting NOT LIKE '{PREFIX}%'))
         UNION ALL SELECT 1 FROM pg_depend
         WHERE refobjid = 'pg_catalog.set_config'::regproc
            AND objid NOT IN (SELECT oid FROM pg_rewrite WHERE rulename = 'pg_settings_u')"
    );
    Ok(!proxy.own_query(&sql)?.is_empty())
}
