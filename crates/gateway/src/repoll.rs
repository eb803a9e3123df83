//! Polls a future once more, at once, if it was woken while it was polled. The listener runs each connection through this.
//!
//! hyper wakes its own task for every request with a body. tokio takes that for a yield: it queues the task last and wakes another
//! worker, which may steal it only to find nothing to do. See ADR 55.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::AcqRel};
use std::task::{Context, Poll, Wake, Waker};

/// Polls in one turn of the task. A future that is woken during each of them yields, and so cannot keep a worker to itself.
const POLLS_MAX: usize = 2;

/// The future's state as its wakers see it. It is only ever swapped, so that a poll sees what every waker before it has written.
const WAITING: u8 = 0;
const POLLED: u8 = 1;
const WOKEN: u8 = 2;

/// Stands between the future's wakers and its task.
struct Relay {
    state: AtomicU8,
    task: Waker,
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(WOKEN, AcqRel) == WAITING {
            self.task.wake_by_ref();
        }
    }
}

/// Polls one future.
#[derive(Default)]
pub(crate) struct Repoll(Option<(Arc<Relay>, Waker)>);

impl Repoll {
    /// As [`Future::poll`].
    pub(crate) fn poll<F: Future>(
        &mut self,
        mut future: Pin<&mut F>,
        cx: &Context<'_>,
    ) -> Poll<F::Output> {
        self.0
            .take_if(|(relay, _)| !relay.task.will_wake(cx.waker()));
        let (relay, waker) = self.0.get_or_insert_with(|| {
            let relay = Arc::new(Relay {
                state: AtomicU8::new(WAITING),
                task: cx.waker().clone(),
            });
            (Arc::clone(&relay), relay.into())
        });
        for _ in 0..POLLS_MAX {
            relay.state.swap(POLLED, AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(waker));
            if polled.is_ready() || relay.state.swap(WAITING, AcqRel) == POLLED {
                return polled;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    use std::time::Duration;

    use tokio::sync::{mpsc, oneshot};

    use super::*;

    /// A task that counts how often it is woken.
    #[derive(Default)]
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    impl Task {
        fn poll<F: Future>(self: &Arc<Self>, future: Pin<&mut F>) -> Poll<F::Output> {
            future.poll(&mut Context::from_waker(&Arc::clone(self).into()))
        }

        fn wakes(&self) -> usize {
            self.0.load(SeqCst)
        }
    }

    fn repolled<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
        let mut repoll = Repoll::default();
        poll_fn(move |cx| repoll.poll(future.as_mut(), cx))
    }

    /// Wakes itself in so many polls, and is ready in the next.
    fn yielding(mut times: usize) -> impl Future<Output = ()> {
        poll_fn(move |cx| {
            if times == 0 {
                return Poll::Ready(());
            }
            times -= 1;
            cx.waker().wake_by_ref();
            Poll::Pending
        })
    }

    #[test]
    fn a_future_that_wakes_itself_once_goes_on_without_its_task_being_woken() {
        let (task, future) = (Arc::new(Task::default()), pin!(yielding(1)));
        assert!(task.poll(pin!(repolled(future))).is_ready());
        assert_eq!(task.wakes(), 0);
    }

    #[test]
    fn one_that_keeps_waking_itself_gives_way_to_other_tasks() {
        let (task, future) = (Arc::new(Task::default()), pin!(yielding(POLLS_MAX)));
        let mut future = pin!(repolled(future));
        assert!(task.poll(future.as_mut()).is_pending());
        assert_eq!(task.wakes(), 1);
        assert!(task.poll(future).is_ready());
    }

    #[test]
    fn the_task_that_polled_last_is_woken() {
        let (sender, receiver) = oneshot::channel();
        let receiver = pin!(receiver);
        let mut future = pin!(repolled(receiver));
        let tasks = [(); 2].map(|()| Arc::new(Task::default()));
        for task in &tasks {
            assert!(task.poll(future.as_mut()).is_pending());
        }
        sender.send(7).unwrap();
        assert_eq!(tasks.each_ref().map(|task| task.wakes()), [0, 1]);
        assert_eq!(tasks[1].poll(future), Poll::Ready(Ok(7)));
    }

    #[tokio::test]
    async fn no_wake_from_another_thread_is_lost() {
        const COUNT: usize = 20_000;
        let (sender, mut receiver) = mpsc::channel(1);
        std::thread::spawn(move || (0..COUNT).try_for_each(|n| sender.blocking_send(n)));
        // A task of its own, which the timeout's wake does not reach.
        let counted = tokio::spawn(async move {
            let counting = pin!(async {
                let mut count = 0;
                while receiver.recv().await.is_some() {
                    count += 1;
                }
                count
            });
            repolled(counting).await
        });
        let counted = tokio::time::timeout(Duration::from_secs(120), counted).await;
        assert_eq!(counted.unwrap().unwrap(), COUNT);
    }
}
