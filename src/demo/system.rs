//! The services of the demo, and the calls that each of their operations makes.

use self::DemoPeer::{Host, Service};
use self::DemoProtocol::{Grpc, Http, Kafka, Sql};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DemoService {
    pub(super) name: &'static str,
    pub(super) version: &'static str,
    /// The node of the first pod. The other pods run on the following nodes.
    pub(super) first_node: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum DemoPeer {
    Service(DemoService),
    /// A host that sends no spans.
    Host(&'static str),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum DemoProtocol {
    /// A GET request for this route.
    Http(&'static str),
    /// A call of this method.
    Grpc(&'static str),
    /// A message in this topic.
    Kafka(&'static str),
    /// A query of a table (first) by one of its columns (second).
    Sql(&'static str, &'static str),
}

#[derive(Debug)]
pub(super) struct DemoOperation {
    pub(super) peer: DemoPeer,
    pub(super) protocol: DemoProtocol,
    /// Median duration without the calls.
    pub(super) own_ms: f64,
    pub(super) calls: &'static [DemoOperation],
}

#[derive(Debug)]
pub(super) struct DemoException {
    pub(super) name: &'static str,
    pub(super) message: &'static str,
    pub(super) frames: &'static str,
}

const fn service(name: &'static str, version: &'static str, first_node: u64) -> DemoService {
    DemoService {
        name,
        version,
        first_node,
    }
}

const fn operation(
    peer: DemoPeer,
    protocol: DemoProtocol,
    own_ms: f64,
    calls: &'static [DemoOperation],
) -> DemoOperation {
    DemoOperation {
        peer,
        protocol,
        own_ms,
        calls,
    }
}

pub(super) const GATEWAY: DemoService = service("delivery-gateway", "1.12.0", 0);
const WEB: DemoService = service("tracking-web", "5.1.0", 2);
pub(super) const ROUTES: DemoService = service("routes", "2.4.0", 4);
/// The version that causes the incident.
pub(super) const NEW_ROUTES: DemoService = service("routes", "2.4.1", 4);
const GEOCODER: DemoService = service("geocoder", "1.8.2", 1);
const ANALYTICS: DemoService = service("analytics", "0.9.3", 3);

const DATABASE: DemoPeer = Host("delivery-db");
pub(super) const MAPS_HOST: &str = "maps.example.com";

pub(super) const TRACK_PARCEL: DemoOperation =
    operation(Service(GATEWAY), Http("/parcels/{id}"), 0.5, &[PARCEL_PAGE]);
pub(super) const ESTIMATE: DemoOperation =
    operation(Service(GATEWAY), Http("/estimate"), 0.5, &[ESTIMATE_PAGE]);
const PARCEL_PAGE: DemoOperation = operation(
    Service(WEB),
    Http("/parcels/{id}"),
    4.0,
    &[GET_ROUTE, GEOCODE, PAGE_VIEW],
);
const ESTIMATE_PAGE: DemoOperation = operation(
    Service(WEB),
    Http("/estimate"),
    3.0,
    &[GEOCODE, DISTANCE, PAGE_VIEW],
);
const GET_ROUTE: DemoOperation = operation(Service(ROUTES), Grpc("GetRoute"), 2.0, &[ROUTE, STOPS]);
const GEOCODE: DemoOperation = operation(Service(GEOCODER), Grpc("Geocode"), 8.0, &[ADDRESS]);
const PAGE_VIEW: DemoOperation = operation(Service(ANALYTICS), Kafka("page-views"), 5.0, &[]);
const DISTANCE: DemoOperation = operation(Host(MAPS_HOST), Http("/v1/distance"), 35.0, &[]);
const ADDRESS: DemoOperation = operation(DATABASE, Sql("addresses", "postcode"), 2.0, &[]);
pub(super) const ROUTE: DemoOperation = operation(DATABASE, Sql("routes", "parcel_id"), 6.0, &[]);
const STOPS: DemoOperation = operation(DATABASE, Sql("stops", "route_id"), 12.0, &[]);
pub(super) const ONE_STOP: DemoOperation = operation(DATABASE, Sql("stops", "id"), 10.0, &[]);

/// The exception of the incident.
pub(super) const ROUTE_TIMEOUT: DemoException = DemoException {
    name: "com.example.routes.RouteTimeoutException",
    message: "loading the stops took more than 500 ms",
    frames: "\tat com.example.routes.StopLoader.loadEach(StopLoader.java:58)\n\
             \tat com.example.routes.RouteService.getRoute(RouteService.java:31)",
};
/// A rare exception that occurs at all times, and is not an incident.
pub(super) const CONNECTION_RESET: DemoException = DemoException {
    name: "java.net.SocketException",
    message: "Connection reset",
    frames: "\tat com.example.tracking.MapsClient.distance(MapsClient.java:44)\n\
             \tat com.example.tracking.EstimatePage.render(EstimatePage.java:27)",
};
