//! The least that the reference must add to answer only what is on the disks of a majority. It shows how much of the distance between
//! the reference and Levada is due to syncs and copies.
//!
//! Requests are appended to a file as they came, all that have gathered with one sync. Followers are threads that get them over the
//! loopback and do the same. There are no elections, checksums or queues, and nothing is ever read back.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::mpsc;

use bytes::Bytes;
use tokio::sync::oneshot;

/// A file is filled once and then overwritten round and round, which is the quickest way to sync one.
const FILE_BYTES: usize = 64 << 20;

type Append = (Bytes, oneshot::Sender<()>);

/// A handle on the journal; clones share it.
#[derive(Clone)]
pub(crate) struct Journal(mpsc::Sender<Append>);

impl Journal {
    /// One or three `copies`, each a file in `directory`.
    pub(crate) fn start(directory: &Path, copies: usize) -> io::Result<Self> {
        // One follower is waited for, which makes a majority of no more than three.
        if !matches!(copies, 1 | 3) {
            let why = format!("a journal must have 1 or 3 replicas, not {copies}");
            return Err(io::Error::other(why));
        }
        let (acknowledge, acknowledged) = mpsc::channel();
        let mut followers = Vec::new();
        for number in 1..copies {
            let file = Ring::create(&directory.join(format!("copy-{number}")))?;
            let (near, far) = connected()?;
            let (answers, acknowledge) = (near.try_clone()?, acknowledge.clone());
            spawn(move || follow(far, file));
            std::thread::spawn(move || count_answers(answers, &acknowledge));
            followers.push(near);
        }
        let file = Ring::create(&directory.join("copy-0"))?;
        let (append, appended) = mpsc::channel();
        spawn(move || lead(&appended, file, followers, &acknowledged));
        Ok(Self(append))
    }

    /// Whether the bytes are on a majority of the copies now.
    pub(crate) async fn keep(&self, bytes: Bytes) -> bool {
        let (done, kept) = oneshot::channel();
        self.0.send((bytes, done)).is_ok() && kept.await.is_ok()
    }
}

/// Callers learn only that the journal has failed, so the reason goes to the server's log.
fn spawn(work: impl FnOnce() -> io::Result<()> + Send + 'static) {
    std::thread::spawn(move || {
        if let Err(error) = work() {
            eprintln!("levada-bench: a journal replica failed: {error}");
        }
    });
}

fn lead(
    appended: &mpsc::Receiver<Append>,
    mut file: Ring,
    mut followers: Vec<TcpStream>,
    acknowledged: &mpsc::Receiver<u64>,
) -> io::Result<()> {
    let mut batch = Vec::new();
    for (number, first) in (1..).zip(appended) {
        let appends: Vec<Append> = [first].into_iter().chain(appended.try_iter()).collect();
        let len: usize = appends.iter().map(|(bytes, _)| bytes.len()).sum();
        batch.clear();
        batch.extend(len.to_le_bytes());
        for (bytes, _) in &appends {
            batch.extend_from_slice(bytes);
        }
        for follower in &mut followers {
            follower.write_all(&batch)?;
        }
        file.keep(&batch)?;
        if !followers.is_empty() && !acknowledged.iter().any(|count| count == number) {
            break;
        }
        for (_, done) in appends {
            // Who has gone away needs no answer.
            let _ = done.send(());
        }
    }
    Ok(())
}

fn follow(mut leader: TcpStream, mut file: Ring) -> io::Result<()> {
    let (mut len, mut batch) = (0_usize.to_le_bytes(), Vec::new());
    loop {
        leader.read_exact(&mut len)?;
        batch.resize(usize::from_le_bytes(len), 0);
        leader.read_exact(&mut batch)?;
        file.keep(&batch)?;
        leader.write_all(&[1])?;
    }
}

/// Tells after each answer how many batches the follower has.
fn count_answers(mut follower: TcpStream, acknowledge: &mpsc::Sender<u64>) {
    let mut count = 1;
    while follower.read_exact(&mut [0]).is_ok() && acknowledge.send(count).is_ok() {
        count += 1;
    }
}

fn connected() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let near = TcpStream::connect(listener.local_addr()?)?;
    let (far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    Ok((near, far))
}

struct Ring {
    file: File,
    offset: usize,
}

impl Ring {
    fn create(path: &Path) -> io::Result<Self> {
        let mut file = File::create(path)?;
        // Page by page: the kernel would cache a large write in large pieces, and sync those whole.
        for _ in 0..FILE_BYTES / 4_096 {
            file.write_all(&[0; 4_096])?;
        }
        file.sync_all()?;
        Ok(Self { file, offset: 0 })
    }

    fn keep(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.offset + bytes.len() > FILE_BYTES {
            self.offset = 0;
        }
        self.file.write_all_at(bytes, self.offset as u64)?;
        self.offset += bytes.len();
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_is_kept_is_in_most_files() {
        let directory = tempfile::tempdir().unwrap();
        let journal = Journal::start(directory.path(), 3).unwrap();
        for word in ["first", "second"] {
            assert!(journal.keep(Bytes::from(word)).await);
            let has = |number: &usize| {
                let mut head = [0; 64];
                let file = File::open(directory.path().join(format!("copy-{number}")));
                file.unwrap().read_exact(&mut head).unwrap();
                memchr::memmem::find(&head, word.as_bytes()).is_some()
            };
            assert!((0..3).filter(has).count() >= 2);
        }
    }
}
