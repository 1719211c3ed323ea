//! The alerts, the dashboard and the Argo CD health checks.

mod argocd;
mod prometheus;
