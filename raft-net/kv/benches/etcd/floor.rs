//! The least that a put takes on this machine: a sync, a round trip to a follower, and one from the client.
//! Each figure is a median in microseconds, between threads that block.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::FileExt;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use crate::table::median;

const SAMPLES: usize = 1_000;
/// About the size of a put, and of its messages.
const MESSAGE_BYTES: usize = 200;
const BLOCK_BYTES: usize = 4_096;
const PATIENCE: Option<Duration> = Some(Duration::from_secs(10));

/// A write with its sync, into a file of zeros as in the journal, until so many threads have each done one.
pub(crate) fn sync_us(threads: usize) -> f64 {
    let together = Barrier::new(threads);
    let measure = || {
        let file = tempfile::tempfile().unwrap();
        for block in 0..SAMPLES {
            file.write_all_at(&[0; BLOCK_BYTES], (block * BLOCK_BYTES) as u64).unwrap();
        }
        file.sync_all().unwrap();
        median_us(|block| {
            file.write_all_at(&[1; BLOCK_BYTES], (block * BLOCK_BYTES) as u64).unwrap();
            file.sync_data().unwrap();
            together.wait();
        })
    };
    thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(measure);
        }
        measure()
    })
}

pub(crate) fn udp_us() -> f64 {
    let [here, there] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    for (socket, peer) in [(&here, &there), (&there, &here)] {
        socket.connect(peer.local_addr().unwrap()).unwrap();
        socket.set_read_timeout(PATIENCE).unwrap();
    }
    let send = |socket: &UdpSocket| assert_eq!(socket.send(&[0; MESSAGE_BYTES]).unwrap(), MESSAGE_BYTES);
    let receive =
        |socket: &UdpSocket| assert_eq!(socket.recv(&mut [0; MESSAGE_BYTES]).unwrap(), MESSAGE_BYTES);
    round_trip_us([here, there], send, receive)
}

pub(crate) fn tcp_us() -> f64 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let ends = [TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0];
    for end in &ends {
        end.set_nodelay(true).unwrap();
        end.set_read_timeout(PATIENCE).unwrap();
    }
    let send = |mut stream: &TcpStream| stream.write_all(&[0; MESSAGE_BYTES]).unwrap();
    let receive = |mut stream: &TcpStream| stream.read_exact(&mut [0; MESSAGE_BYTES]).unwrap();
    round_trip_us(ends, send, receive)
}

fn round_trip_us<End: Sync>([here, there]: [End; 2], send: fn(&End), receive: fn(&End)) -> f64 {
    thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..SAMPLES {
                receive(&there);
                send(&there);
            }
        });
        median_us(|_| {
            send(&here);
            receive(&here);
        })
    })
}

fn median_us(mut work: impl FnMut(usize)) -> f64 {
    let time = |sample| {
        let began = Instant::now();
        work(sample);
        began.elapsed().as_secs_f64() * 1e6
    };
    median(&(0..SAMPLES).map(time).collect::<Vec<_>>())
}
