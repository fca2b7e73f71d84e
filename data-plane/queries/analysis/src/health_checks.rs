//! Recognizes the endpoints that monitors call. Their requests continue whatever users experience.

/// Words that mark a health check wherever they stand in a name.
const MARKERS: [&str; 7] = [
    "grpc.health.v1.health",
    "health-check",
    "health_check",
    "healthcheck",
    "healthz",
    "livez",
    "readyz",
];
/// Words that mark a health check only at the start of a path, unlike in `/orders/ready`.
const FIRST_SEGMENTS: [&str; 8] = [
    "health",
    "healthy",
    "live",
    "liveness",
    "metrics",
    "ping",
    "readiness",
    "ready",
];
/// Words that can come before those.
const PREFIXES: [&str; 8] = ["", "-", "actuator", "api", "get", "head", "internal", "q"];

pub(crate) fn is_health_check(endpoint: &str) -> bool {
    let endpoint = endpoint.to_lowercase();
    let words = Vec::from_iter(endpoint.split([' ', '/']));
    if words.iter().any(|word| MARKERS.contains(word)) {
        return true;
    }

    let mut path = words.iter().filter(|word| !PREFIXES.contains(word));
    path.clone().next().is_some() && path.all(|word| FIRST_SEGMENTS.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_are_told_from_endpoints_with_similar_names() {
        for name in [
            "GET /healthz",
            "GET /actuator/health/liveness",
            "grpc.health.v1.Health/Check",
            "HEAD /health/ready",
            "GET /-/ready",
            "/ping",
        ] {
            assert!(is_health_check(name), "{name}");
        }
        for name in [
            "GET /",
            "POST /orders/ready",
            "GET /patients/{id}/health",
            "GET /live/{id}",
            "POST /metrics",
            "POST /kyc/liveness",
        ] {
            assert!(!is_health_check(name), "{name}");
        }
    }
}
