//! Tests of calls between peers. They share one binary, because each binary is compiled and linked separately.

mod benchmark;
mod calls;
mod common;
mod failures;
mod members;
mod streams;
