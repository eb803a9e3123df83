//! Tests of the codecs and of the HTTP server. They share one binary, because each binary is compiled and linked separately.

mod codecs;
mod front;
