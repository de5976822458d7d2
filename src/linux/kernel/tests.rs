//! Drives the kernel as a tracer would, with scripted threads instead of programs.
//!
//! These tests need no tracer, so they run on every platform.

use super::{
    clock::ClockKind,
    futexes::{ANY_BIT, Key},
    processes::Selection,
    scheduler::Wait,
    sockets::{Family, SocketId, Transport, address::Address},
    *,
};
use crate::base::{draws::below, table::Set};

const WRITE: u16 = 1;
const MILLISECOND: Duration = Duration::from_millis(1);

fn kernel(draw: u64) -> Kernel {
    Kernel::new(KernelModel::Seeded(draw), 1, History::NONE)
}

/// Runs threads that each make some writes. Returns the thread and the time of each.
fn run_writers(draw: u64, writes: &[usize]) -> Vec<(usize, Duration)> {
    let mut kernel = kernel(draw);
    let process = kernel.start_process(None);
    let mut threads = vec![process];
    threads.extend(writes[1..].iter().map(|_| kernel.start_thread(process)));
    let mut is_in_call = vec![false; writes.len()];
    let mut log: Vec<(usize, Duration)> = Vec::new();
    while kernel.scheduler.thread_count() > 0 {
        let Some(thread) = kernel.scheduler.next(kernel.clock.uptime()) else {
            kernel.clock.advance_to(kernel.next_deadline().unwrap());
            continue;
        };
        let index = threads.iter().position(|it| *it == thread).unwrap();
        if std::mem::take(&mut is_in_call[index]) {
            log.push((index, kernel.clock.uptime()));
            kernel.end_call(thread, true);
        } else if log.iter().filter(|(writer, _)| *writer == index).count() == writes[index] {
            kernel.end_thread(thread);
        } else {
            is_in_call[index] = true;
            kernel.begin_call(thread, WRITE, CallClass::FileChange);
        }
    }
    log
}

#[test]
fn a_draw_repeats_its_order_and_the_draws_reach_every_order() {
    let order = |draw| run_writers(draw, &[2, 2]).into_iter().map(|it| it.0).collect::<Vec<_>>();
    assert_eq!(run_writers(7, &[20, 20, 20]), run_writers(7, &[20, 20, 20]));
    assert_eq!((0..200).map(order).collect::<Set<_>>().len(), 6);
}

#[test]
fn the_calm_draw_has_no_stall_and_the_stalls_of_a_step_soon_become_short() {
    let end = |draw| run_writers(draw, &[1000]).last().unwrap().1;
    assert_eq!(end(0), CALL_TIME * 1000);
    assert!((200 * MILLISECOND..240 * MILLISECOND).contains(&end(3)), "{:?}", end(3));
}

#[test]
fn a_thread_that_only_polls_sleeps_for_growing_periods() {
    let mut kernel = kernel(0);
    let thread = kernel.start_process(None);
    let mut polls = 0;
    while kernel.clock.uptime() < Duration::from_secs(1) {
        kernel.begin_call(thread, 0, CallClass::Other);
        kernel.end_call(thread, false);
        kernel.clock.advance_to(kernel.next_deadline().unwrap_or_default());
        assert_eq!(kernel.scheduler.next(kernel.clock.uptime()), Some(thread));
        polls += 1;
    }
    assert!((1000..1100).contains(&polls), "{polls}");
}

#[test]
fn looks_take_no_time_but_a_loop_of_them_yields_and_lets_time_pass() {
    let mut kernel = kernel(0);
    let thread = kernel.start_process(None);
    let looks =
        (0..5000).take_while(|_| kernel.begin_call(thread, 0, CallClass::Look) == Turn::Continues);
    assert_eq!(looks.count(), 1000);
    assert_eq!(kernel.clock.uptime(), CALL_TIME);

    (0..30_000).for_each(|_| _ = kernel.begin_call(thread, 0, CallClass::Look));
    assert!(Duration::from_secs(1) < kernel.clock.uptime());
}

#[test]
fn a_futex_wakes_its_waiters_in_their_order_and_only_with_a_common_bit() {
    let mut kernel = kernel(0);
    let process = kernel.start_process(None);
    let key = Key::Private { process, address: 8 };
    let threads = [0b01, 0b10, 0b11].map(|bits| {
        let thread = kernel.start_thread(process);
        kernel.futexes.join(thread, key, bits);
        kernel.scheduler.park(thread, Wait::Wakeup);
        thread
    });
    assert_eq!(kernel.wake_futex(Key::Private { process, address: 12 }, 9, ANY_BIT), 0);
    assert_eq!(kernel.wake_futex(key, 1, 0b10), 1);
    assert_eq!(threads.map(|thread| kernel.scheduler.is_parked(thread)), [true, false, true]);
}

#[test]
fn a_late_timer_counts_what_it_has_missed_and_keeps_its_phase() {
    let mut kernel = kernel(0);
    let timer = TimerId::Descriptor(1);
    kernel.timers.set(timer, Some(5 * MILLISECOND), 10 * MILLISECOND, Duration::ZERO);
    assert_eq!(kernel.timers.expire(4 * MILLISECOND), None);
    assert_eq!(kernel.timers.expire(27 * MILLISECOND), Some(timer));
    assert_eq!(kernel.timers.take_count(timer), 3);
    assert_eq!(kernel.next_deadline(), Some(35 * MILLISECOND));
}

#[test]
fn only_a_power_failure_sets_a_clock_back_and_only_the_monotonic_one() {
    let mut first = kernel(0);
    first.clock.advance(Duration::from_secs(3 * 3600 + 1));
    let killed = first.clock.history();
    let mut goes_on = |history, kind| {
        let mut second = Kernel::new(KernelModel::Seeded(0), 2, history);
        first.clock.read(kind) < second.clock.read(kind)
    };
    let off = History { powered_on_at: None, ..killed };
    let cases = [
        (killed, ClockKind::TimeOfDay),
        (killed, ClockKind::Monotonic),
        (off, ClockKind::TimeOfDay),
        (off, ClockKind::Monotonic),
    ];
    assert_eq!(cases.map(|(history, kind)| goes_on(history, kind)), [true, true, true, false]);
}

#[test]
fn a_child_is_a_zombie_until_its_parent_collects_it_or_ends() {
    let mut kernel = kernel(0);
    let root = kernel.start_process(None);
    let parent = kernel.start_process(Some(root));
    let child = kernel.start_process(Some(parent));
    assert_eq!(kernel.processes.ended_child(parent, Selection::All), Ok(None));
    assert_eq!(kernel.processes.ended_child(root, Selection::One(child)), Err(Error::NoChild));
    kernel.end_process(child, 9);
    assert_eq!(kernel.processes.ended_child(parent, Selection::All), Ok(Some((child, 9))));
    kernel.end_process(parent, 0);
    assert_eq!(kernel.processes.signal_targets(root, Selection::All), Ok(vec![parent]));
    assert_eq!(kernel.processes.signal_targets(root, Selection::One(Id(1))), Err(Error::NoProcess));
}

fn address(text: &str) -> Address {
    Address::Ip(text.parse().unwrap())
}

fn listen(kernel: &mut Kernel, family: Family, text: &str) -> Result<SocketId, Error> {
    let socket = kernel.sockets.open(family, Transport::Stream);
    kernel.sockets.bind(socket, address(text))?;
    kernel.sockets.listen(socket, 8).map(|()| socket)
}

fn connect(kernel: &mut Kernel, text: &str) -> Result<(SocketId, SocketId), Error> {
    let client = kernel.sockets.open(Family::Ipv4, Transport::Stream);
    Ok((client, kernel.sockets.connect(client, address(text))?.unwrap()))
}

#[test]
fn the_wildcard_of_ipv6_serves_ipv4_and_no_address_leaves_the_node() {
    let mut kernel = kernel(0);
    listen(&mut kernel, Family::Ipv6, "[::]:80").unwrap();
    assert_eq!(listen(&mut kernel, Family::Ipv4, "127.0.0.1:80"), Err(Error::AddressInUse));
    assert_eq!(listen(&mut kernel, Family::Ipv4, "192.0.2.1:81"), Err(Error::AddressNotAvailable));
    assert!(connect(&mut kernel, "127.0.0.1:80").is_ok());
    assert_eq!(connect(&mut kernel, "127.0.0.1:81"), Err(Error::ConnectionRefused));
    assert_eq!(connect(&mut kernel, "192.0.2.1:80"), Err(Error::NetworkUnreachable));
}

#[test]
fn a_connection_delivers_its_bytes_in_order_and_its_end_after_them() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut kernel = kernel(0);
    listen(&mut kernel, Family::Ipv4, "127.0.0.1:80").unwrap();
    let (client, server) = connect(&mut kernel, "127.0.0.1:80").unwrap();
    let bytes = kernel.random_bytes(6 << 20);
    let mut sent = 0;
    let mut received = Vec::new();
    let mut has_blocked = false;
    while sent < bytes.len() {
        let end = bytes.len().min(sent + 1 + below(random.next_u64(), 1 << 20) as usize);
        match kernel.sockets.send(client, &bytes[sent..end]) {
            Ok(count) => sent += count,
            Err(error) => {
                assert_eq!(error, Error::WouldBlock);
                assert!(!kernel.sockets.readiness(client).unwrap().is_writable);
                has_blocked = true;
                let part = kernel
                    .sockets
                    .peek(server, 1 + below(random.next_u64(), 1 << 19) as usize)
                    .unwrap();
                kernel.sockets.consume(server, part.len());
                received.extend(part);
            }
        }
    }
    kernel.sockets.close(client);
    while let part @ [_, ..] = &kernel.sockets.peek(server, usize::MAX).unwrap()[..] {
        kernel.sockets.consume(server, part.len());
        received.extend(part);
    }
    assert!(has_blocked && received == bytes);
}

#[test]
fn some_draws_cut_a_long_write_on_loopback_and_its_end_arrives_only_with_its_last_part() {
    let first_read = |draw| {
        let mut kernel = kernel(draw);
        listen(&mut kernel, Family::Ipv4, "127.0.0.1:80").unwrap();
        let (client, server) = connect(&mut kernel, "127.0.0.1:80").unwrap();
        kernel.sockets.send(client, &vec![0; 300_000]).unwrap();
        kernel.sockets.close(client);
        let has_ended = kernel.sockets.readiness(server).unwrap().is_input_over;
        (kernel.sockets.peek(server, usize::MAX).unwrap().len(), has_ended)
    };
    let reads: Set<_> = (0..20).map(first_read).collect();
    assert!(reads.iter().eq(&[(64 << 10, false), (128 << 10, false), (300_000, true)]));
}

#[test]
fn the_end_that_closes_first_holds_its_port_for_a_minute() {
    let listen_again = |is_server_first, seconds| {
        let mut kernel = kernel(0);
        let listener = listen(&mut kernel, Family::Ipv4, "127.0.0.1:80").unwrap();
        let (client, server) = connect(&mut kernel, "127.0.0.1:80").unwrap();
        kernel.sockets.accept(listener).unwrap();
        let ends = if is_server_first { [server, client] } else { [client, server] };
        ends.into_iter().chain([listener]).for_each(|socket| kernel.sockets.close(socket));
        kernel.sockets.tcp.set_time(Duration::from_secs(seconds));
        listen(&mut kernel, Family::Ipv4, "127.0.0.1:80").map(drop)
    };
    assert_eq!(listen_again(true, 59), Err(Error::AddressInUse));
    assert_eq!([listen_again(true, 60), listen_again(false, 0)], [Ok(()); 2]);
}

#[test]
fn a_jump_of_the_time_of_day_moves_only_the_deadlines_on_that_clock() {
    let deadline_after_jump = |kind, seconds: i64| {
        let mut kernel = kernel(0);
        let thread = kernel.start_process(None);
        let time = kernel.clock.read(kind) + Duration::from_secs(10);
        let length = kernel.wait_until(thread, kind, time);
        kernel.scheduler.time_left(thread, Some(length), Duration::ZERO);
        kernel.scheduler.park(thread, Wait::Wakeup);
        kernel.set_clock_offset(seconds * 1_000_000_000);
        kernel.next_deadline().unwrap().as_secs()
    };
    assert_eq!([-100, 4, 100].map(|by| deadline_after_jump(ClockKind::TimeOfDay, by)), [110, 6, 0]);
    assert_eq!(deadline_after_jump(ClockKind::Monotonic, -100), 10);
}
