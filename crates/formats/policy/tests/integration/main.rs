//! Tests of filter policies and IAM policies. They share one binary, because each binary is compiled and linked separately.

mod filter;
mod iam;
