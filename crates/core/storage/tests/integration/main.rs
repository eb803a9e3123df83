//! Tests of checkpoints on a real disk. They share one binary, because each binary is compiled and linked separately.

mod checkpoint_corruption;
mod checkpoint_memory;
mod checkpoint_scrub;
