//! Tests of the CRDs and of their pages in the manual.

mod definition;
mod manual;
mod reasons;
mod rules;
