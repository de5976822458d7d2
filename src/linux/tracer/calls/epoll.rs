//! The calls on an instance of `epoll`.
//!
//! ```text
//!   epoll_wait ──▶ the tracer waits on the program's own instance, without a timeout ──no event──▶ the thread parks
//! ```
//!
//! So edges are consumed as in Linux. The tracer also notes the TCP sockets that are registered, because
//! no channel can stop being hung up, as a socket does when it connects.

use super::{prelude::*, signals::SignalMask};
use crate::linux::{
    kernel::sockets::SocketId,
    tracer::{
        channels::NO_WAIT, descriptors::Registration, launch::FIRST_HIDDEN, memory::words_of,
    },
};
use rustix::{
    buffer::spare_capacity,
    event::epoll::{self, Event, EventData, EventFlags},
    io::retry_on_intr,
};

fn event_bytes(Event { flags, data, .. }: Event) -> Vec<u8> {
    structure!(libc::epoll_event { events: flags.bits(), u64: data.u64() })
}

impl Call<'_, '_> {
    pub(super) fn control_events(
        &mut self,
        instance: Fd,
        operation: c_int,
        descriptor: Fd,
        event: Pointer<libc::epoll_event>,
    ) -> Served {
        self.wake_io();
        let Ok(Kind::Channel(Object::Socket(socket))) = self.kind(descriptor) else {
            return Ok(Reply::Pass);
        };
        if !self.machine.model.is_measured() || !self.machine.kernel.sockets.get(socket).is_tcp() {
            return Ok(Reply::Pass);
        }
        if operation == libc::EPOLL_CTL_DEL {
            self.descriptor(instance)?.registrations.remove(&descriptor);
            return Ok(Reply::Pass);
        }
        let bytes = self.memory.read(event, size_of::<libc::epoll_event>())?;
        let event = Event {
            flags: EventFlags::from_bits_retain(u32_at(&bytes, 0)),
            data: EventData::new_u64(words_of(&bytes[size_of::<u32>()..])[0]),
        };
        let registrations = &mut self.descriptor(instance)?.registrations;
        let is_registered = registrations.get(&descriptor).is_some_and(|it| it.socket == socket);
        // Linux fails the other two cases.
        if is_registered == (operation == libc::EPOLL_CTL_MOD) {
            registrations
                .insert(descriptor, Registration { socket, event, has_reported_hangup: false });
        }
        Ok(Reply::Pass)
    }

    /// Registers the new channel of a socket wherever its old one was.
    pub(super) fn register_again(
        &mut self,
        descriptor: Fd,
        socket: SocketId,
    ) -> Result<(), Failure> {
        let mut found = Vec::new();
        for (instance, known) in &self.machine.process(self.process).descriptors {
            let registration =
                known.registrations.get(&descriptor).filter(|it| it.socket == socket);
            found.extend(registration.map(|it| (*instance, it.event)));
        }
        for (instance, event) in found {
            self.memory.write(SCRATCH.start, &event_bytes(event))?;
            let add = libc::EPOLL_CTL_ADD as u64;
            let arguments = [instance.argument(), add, descriptor.argument(), SCRATCH.start, 0, 0];
            self.run_other(libc::SYS_epoll_ctl, arguments)?;
        }
        Ok(())
    }

    pub(super) fn wait_for_events(
        &mut self,
        instance: Fd,
        (array, room): (Pointer<libc::epoll_event>, c_int),
        timeout: Option<Duration>,
        mask: Pointer<SignalMask>,
    ) -> Served {
        if room <= 0 {
            return Err(Errno::EINVAL.into());
        }
        let room = room.min(*FIRST_HIDDEN) as usize;
        let copy = self.copy_of(instance)?;
        let mut events = Vec::with_capacity(room);
        retry_on_intr(|| epoll::wait(&copy, spare_capacity(&mut events), Some(&NO_WAIT)))?;
        self.add_hangups(instance, &mut events, room);
        if events.is_empty() {
            self.wait_with_mask(Wait::Io, timeout, mask)?;
        }
        let bytes: Vec<u8> = events.iter().copied().flat_map(event_bytes).collect();
        self.memory.write(array, &bytes)?;
        value(events.len())
    }

    /// Reports the sockets that have not begun to connect as hung up, as Linux does.
    fn add_hangups(&mut self, instance: Fd, events: &mut Vec<Event>, room: usize) {
        let sockets = &self.machine.kernel.sockets;
        let process = self.machine.processes.get_mut(&self.process).expect("the process is alive");
        let Some(instance) = process.descriptors.get_mut(&instance) else { return };
        instance.registrations.retain(|_, it| sockets.is_open(it.socket));
        let registrations = instance.registrations.values_mut();
        for registration in registrations.filter(|it| sockets.get(it.socket).is_unconnected()) {
            let Event { flags, data, .. } = registration.event;
            let is_over = registration.has_reported_hangup
                && flags.intersects(EventFlags::ET | EventFlags::ONESHOT);
            match events.iter().position(|&Event { data: other, .. }| other.u64() == data.u64()) {
                Some(index) => events[index].flags = { events[index].flags } | EventFlags::HUP,
                None if is_over || events.len() == room => continue,
                None => events.push(Event { flags: EventFlags::HUP, data }),
            }
            registration.has_reported_hangup = true;
        }
    }
}
