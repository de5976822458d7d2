//! The classes of faults, by which swarm testing enables them and reports describe them.
//!
//! Files and results carry a class as its label, such as `slow_link`. Code compares the enum
//! instead, so that the compiler finds a misspelt class and a match that lacks one.

use super::{CrashMode, DiskFault, FaultAction};

/// Declares each class with its label and its name in output.
macro_rules! classes {
    ($($class:ident => $label:literal, $name:literal;)*) => {
        /// A kind of fault, without its target and parameters.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum FaultClass {
            $($class,)*
        }

        impl FaultClass {
            /// Returns the label, which never changes: it keys random draws, and JSON has it.
            pub(crate) const fn label(self) -> &'static str {
                match self {
                    $(Self::$class => $label,)*
                }
            }

            /// Returns the name in the field's terms.
            const fn name(self) -> &'static str {
                match self {
                    $(Self::$class => $name,)*
                }
            }

            pub(crate) fn from_label(label: &str) -> Option<Self> {
                match label {
                    $($label => Some(Self::$class),)*
                    _ => None,
                }
            }
        }
    };
}

classes! {
    Crash => "crash", "crash";
    Wipe => "wipe", "crash with disk loss";
    ProcessCrash => "process_crash", "process crash";
    Pause => "pause", "pause";
    Slow => "slow", "slowdown";
    StallDisk => "stall_disk", "disk stall";
    FailForce => "fail_force", "sync failure";
    Lie => "lie", "fake sync";
    FullDisk => "full_disk", "full disk";
    SlowDisk => "slow_disk", "slow disk";
    Rot => "rot", "bit rot";
    Misdirect => "misdirect", "misdirected write";
    Cut => "cut", "partition";
    SlowLink => "slow_link", "slow link";
    JumpClock => "jump_clock", "clock jump";
    Lose => "lose", "message loss";
    Delay => "delay", "message delay";
    Duplicate => "duplicate", "message duplication";
}

impl FaultAction {
    pub(crate) fn fault_class(&self) -> FaultClass {
        match self {
            Self::Crash { disk: CrashMode::Keep, .. } => FaultClass::Crash,
            Self::Crash { disk: CrashMode::Wipe, .. } => FaultClass::Wipe,
            Self::Crash { disk: CrashMode::KeepCache, .. } => FaultClass::ProcessCrash,
            Self::Pause { .. } => FaultClass::Pause,
            Self::Slow { .. } => FaultClass::Slow,
            Self::StallDisk { .. } => FaultClass::StallDisk,
            Self::FailForce { .. } => FaultClass::FailForce,
            Self::BadDisk { how: DiskFault::Lies, .. } => FaultClass::Lie,
            Self::BadDisk { how: DiskFault::Full, .. } => FaultClass::FullDisk,
            Self::BadDisk { how: DiskFault::Slow(_), .. } => FaultClass::SlowDisk,
            Self::BadDisk { how: DiskFault::Rots { .. }, .. } => FaultClass::Rot,
            Self::BadDisk { how: DiskFault::Misdirects, .. } => FaultClass::Misdirect,
            Self::Cut { .. } => FaultClass::Cut,
            Self::SlowLink { .. } => FaultClass::SlowLink,
            Self::JumpClock { .. } => FaultClass::JumpClock,
            Self::Lose => FaultClass::Lose,
            Self::Delay(_) => FaultClass::Delay,
            Self::Duplicate(_) => FaultClass::Duplicate,
        }
    }
}

/// Names the class that has this label. An unknown label, as in a later release's shard, is kept.
pub(crate) fn fault_name(label: &str) -> &str {
    FaultClass::from_label(label).map_or(label, |class| class.name())
}
