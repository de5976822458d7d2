//! Decodes the calls that read and write, and chooses their handler by the kind of the descriptor.
//!
//! ```text
//!   read · readv · recvmsg · …  ──▶ a `Transfer` ──▶ a file · a pipe · a socket · a timer · the output
//! ```

use super::{
    arguments::{Argument, ResultBuffer},
    prelude::*,
};
use crate::linux::tracer::output::{OUTPUT_BYTES_MAX, Stream};
use std::mem::offset_of;

/// The arguments of a call that reads or writes.
pub(super) struct Transfer {
    pub(super) descriptor: Fd,
    pub(super) buffers: Buffers,
    /// The array of buffers, if the call takes one.
    pub(super) array: Option<Pointer<libc::iovec>>,
    /// `None` for the file's position.
    pub(super) offset: Option<u64>,
    /// Those of `pwritev2`, such as `RWF_DSYNC`.
    pub(super) file_flags: c_int,
    /// Those of a call for sockets, such as `MSG_PEEK`.
    pub(super) socket_flags: c_int,
    pub(super) header: Option<Pointer<libc::msghdr>>,
    /// For the peer's address.
    pub(super) peer: ResultBuffer,
    pub(super) has_control_data: bool,
}

impl Call<'_, '_> {
    #[expect(non_upper_case_globals, reason = "the names of the C library")]
    pub(super) fn transfer(&self) -> Result<Transfer, Errno> {
        use libc::*;
        let [descriptor, address, count, fourth, fifth, sixth] = self.arguments.map(Argument);
        let mut transfer = Transfer {
            descriptor: descriptor.into(),
            buffers: Buffers::one(address, count.into()),
            array: None,
            offset: None,
            file_flags: 0,
            socket_flags: 0,
            header: None,
            peer: ResultBuffer::NONE,
            has_control_data: false,
        };
        match self.number {
            SYS_read | SYS_write => {}
            SYS_pread64 | SYS_pwrite64 => transfer.offset = Some(fourth.into()),
            SYS_recvfrom | SYS_sendto => {
                transfer.socket_flags = fourth.into();
                transfer.peer = ResultBuffer::of(fifth, sixth);
            }
            SYS_recvmsg | SYS_sendmsg => {
                let &[name, _, array, length, _, control_length] =
                    &self.memory.read_words(address, 6)?[..]
                else {
                    unreachable!("six words were read")
                };
                transfer.buffers = self.memory.read_buffers(array, length)?;
                transfer.socket_flags = count.into();
                let header = Pointer::from(address);
                transfer.header = Some(header);
                transfer.peer = ResultBuffer {
                    bytes: Pointer::to(name),
                    length: header.field(offset_of!(msghdr, msg_namelen)),
                };
                transfer.has_control_data = control_length > 0;
            }
            number => {
                transfer.buffers = self.memory.read_buffers(address, count.into())?;
                transfer.array = Some(address.into());
                let has_flags = [SYS_preadv2, SYS_pwritev2].contains(&number);
                let uses_position =
                    [SYS_readv, SYS_writev].contains(&number) || has_flags && fourth.0 == u64::MAX;
                transfer.offset = (!uses_position).then_some(fourth.into());
                transfer.file_flags = if has_flags { sixth.into() } else { 0 };
            }
        }
        Ok(transfer)
    }

    fn is_socket_call(&self) -> bool {
        [libc::SYS_recvfrom, libc::SYS_recvmsg, libc::SYS_sendto, libc::SYS_sendmsg]
            .contains(&self.number)
    }

    /// Fails a call that does not suit a descriptor without a position.
    fn check_stream(&self, kind: Kind, transfer: &Transfer) -> Result<(), Errno> {
        if transfer.offset.is_some() {
            return Err(Errno::ESPIPE);
        }
        let is_socket = matches!(kind, Kind::Pair | Kind::Channel(Object::Socket(_)));
        if self.is_socket_call() && !is_socket { Err(Errno::ENOTSOCK) } else { Ok(()) }
    }

    pub(super) fn read(&mut self, descriptor: Fd) -> Served {
        let kind = self.kind(descriptor)?;
        match kind {
            Kind::File(key) => {
                self.check_alignment_of_read(descriptor)?;
                return self.read_file(descriptor, key);
            }
            Kind::Directory(_) | Kind::Device | Kind::Output(_) => return Ok(Reply::Pass),
            Kind::Random => return self.fill_randomly(&self.transfer()?.buffers),
            _ => {}
        }
        let transfer = self.transfer()?;
        self.check_stream(kind, &transfer)?;
        match (kind, self.carried_socket(kind)) {
            (_, Some(socket)) => self.receive(socket, &transfer),
            (Kind::Channel(Object::Timer(number)), _) => {
                self.read_timer_file(descriptor, number, &transfer.buffers)
            }
            (Kind::Channel(Object::Signals(number)), _) => {
                self.read_signal_file(descriptor, number, &transfer.buffers)
            }
            _ => self.read_stream(kind, &transfer),
        }
    }

    pub(super) fn write(&mut self, descriptor: Fd) -> Served {
        let kind = self.kind(descriptor)?;
        let transfer = self.transfer()?;
        match kind {
            Kind::File(key) if !self.is_socket_call() => return self.write_file(key, &transfer),
            Kind::File(_) | Kind::Directory(_) | Kind::Device => return Ok(Reply::Pass),
            Kind::Random => return value(transfer.buffers.length()),
            _ => self.check_stream(kind, &transfer)?,
        }
        match (kind, self.carried_socket(kind)) {
            (_, Some(socket)) => self.send(socket, &transfer),
            (Kind::Output(stream), _) => self.print(stream, &transfer),
            (Kind::Channel(Object::Timer(_) | Object::Signals(_)), _) => Err(Errno::EINVAL.into()),
            _ => self.write_stream(kind, &transfer),
        }
    }

    fn print(&mut self, stream: Stream, transfer: &Transfer) -> Served {
        let bytes = self.memory.gather(&transfer.buffers.part(0, OUTPUT_BYTES_MAX + 1))?;
        self.add_output(stream, &bytes)?;
        value(bytes.len())
    }

    pub(super) fn add_output(&mut self, stream: Stream, bytes: &[u8]) -> Result<(), Failure> {
        self.machine.output.add(stream, bytes, self.process)?;
        self.ends_step = self.machine.output.ends_step(stream);
        Ok(())
    }
}
