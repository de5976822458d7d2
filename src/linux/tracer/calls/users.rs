//! The calls on a process's user and group, which are virtual.
//!
//! ```text
//!   any change succeeds ──▶ later calls report it, and every file appears to belong to that user
//! ```
//!
//! Linux still checks each access against the user that runs splitbrain.

use super::{locations::PathArgument, prelude::*};
use crate::linux::kernel::processes::Credentials;

/// The argument that leaves an id as it is.
const UNCHANGED: u32 = u32::MAX;
/// `_LINUX_CAPABILITY_VERSION_3`, whose data are six words of 32 bits.
const CAPABILITIES_VERSION: u32 = 0x2008_0522;

#[derive(Clone, Copy)]
pub(super) enum Identity {
    User,
    Group,
}

impl Call<'_, '_> {
    pub(super) fn credentials(&mut self, identity: Identity) -> &mut Credentials {
        let process = self.machine.kernel.processes.get_mut(self.process);
        match identity {
            Identity::User => &mut process.users,
            Identity::Group => &mut process.user_groups,
        }
    }

    /// Returns the effective user and group.
    pub(super) fn owner(&mut self) -> (u32, u32) {
        (self.credentials(Identity::User)[1], self.credentials(Identity::Group)[1])
    }

    pub(super) fn get_credentials(
        &mut self,
        identity: Identity,
        addresses: [Pointer<u32>; 3],
    ) -> Served {
        for (address, id) in addresses.into_iter().zip(*self.credentials(identity)) {
            self.memory.write_u32(address, id)?;
        }
        DONE
    }

    pub(super) fn set_credentials(&mut self, identity: Identity, ids: [u32; 3]) -> Served {
        for (current, new) in self.credentials(identity).iter_mut().zip(ids) {
            if new != UNCHANGED {
                *current = new;
            }
        }
        DONE
    }

    pub(super) fn change_owner(&mut self, path: PathArgument, flags: c_int) -> Served {
        self.find_file(path, flags)?;
        DONE
    }

    /// A process has no capabilities.
    pub(super) fn get_capabilities(
        &mut self,
        header: Pointer<u32>,
        data: Pointer<[u32; 6]>,
    ) -> Served {
        if self.memory.read_u32(header)? == CAPABILITIES_VERSION {
            self.memory.write_if_asked(data, &structure!([u32; 6] {}))?;
            return DONE;
        }
        self.memory.write_u32(header, CAPABILITIES_VERSION)?;
        if data.is_null() { DONE } else { Err(Errno::EINVAL.into()) }
    }
}
