"""The queries that Traces Drilldown, Grafana and the console send. See `company_twins.py`."""

from company_twins import ERROR, ROOT, Query, comparison, metric, search, tag_names, tag_values, trace

FAILED_ROOT = "{nestedSetParent<0 && true && status = error}"
QUERIES = [
    # Traces Drilldown
    metric("rate of roots", "{nestedSetParent<0 && true} | rate() with(sample=true)", ROOT),
    metric(
        "histogram of roots",
        "{nestedSetParent<0 && true} | histogram_over_time(duration) with(sample=true)",
        ROOT,
        ["ceil(log2(duration))"],
        step="$step24",
    ),
    metric(
        "roots by service",
        "{nestedSetParent<0 && true && resource.service.name != nil} | rate() by(resource.service.name)",
        ROOT,
        ["service"],
    ),
    metric(
        "rate by pod",
        "{kind=server && true && resource.k8s.pod.name != nil} | rate() by(resource.k8s.pod.name)",
        "kind = 'server'",
        ["`k8s.pod.name`"],
    ),
    metric(
        "rate by a boolean",
        "{true && true && span.cache.hit != nil} | rate() by(span.cache.hit)",
        "mapContains(attrs, 'cache.hit')",
        ["attrs['cache.hit']"],
    ),
    metric(
        "rate by exception type",
        "{true && true && event.exception.type != nil} | rate() by(event.exception.type)",
        "has(events, 'exception')",
        ["event_attrs[1]['exception.type']"],
    ),
    comparison("compare failed roots", "{nestedSetParent<0 && true} | compare({status = error})", ROOT, ERROR),
    search(
        "structure of errors",
        f"({FAILED_ROOT} &>> {{ status = error }}) || ({FAILED_ROOT})"
        " | select(status, resource.service.name, name, nestedSetParent, nestedSetLeft, nestedSetRight)",
        ERROR,
        having=f"max({ROOT})",
        show="service, name, span, parent",
        limit=200,
    ),
    search(
        "exceptions",
        "{true && true && status = error} | select(resource.service.name, event.exception.message,"
        " event.exception.stacktrace, event.exception.type) with(most_recent=true)",
        ERROR,
        show="service, event_attrs",
        limit=400,
    ),
    tag_names("tag names of a service", '{true && resource.service.name="payment-api"}', "service = 'payment-api'"),
    tag_values(
        "routes of a service",
        "span.http.route",
        '{kind=server && resource.service.name="checkout-api"}',
        "attrs['http.route']",
        "service = 'checkout-api'",
    ),
    # Dashboards
    metric(
        "errors by service, production",
        '{ resource.deployment.environment.name = "production" && status = error } | rate() by (resource.service.name)',
        f"`deployment.environment.name` = 'production' AND {ERROR}",
        ["service"],
        step="60",
    ),
    metric(
        "p99 of one service by name",
        '{ resource.service.name = "payment-api" && kind = server } | quantile_over_time(duration, .99) by (name)',
        "service = 'payment-api' AND kind = 'server'",
        ["name"],
        step="60",
        value="quantile(0.99)(duration)",
    ),
    # Explore
    metric(
        "5xx, unscoped",
        "{ .http.response.status_code >= 500 } | rate() by (resource.service.name)",
        "toUInt16OrZero(attrs['http.response.status_code']) >= 500",
        ["service"],
        step="$step240",
    ),
    metric(
        "a small service's own key",
        "{ span.tax.worker.mode != nil } | count_over_time() by (span.tax.worker.mode)",
        "mapContains(attrs, 'tax.worker.mode')",
        ["attrs['tax.worker.mode']"],
        step="$step240",
    ),
    search("one request ID", '{ span.request.id = "$request" }', "has(attr_pairs, 'request.id=$request')"),
    search("one user, two types", '{ .user.id = "$user" || .user.id = $user }', "has(attr_pairs, 'user.id=$user')"),
    search(
        "regex on SQL",
        '{ span.db.query.text =~ "UPDATE.*id = 4242.*" }',
        "match(attrs['db.query.text'], '^UPDATE.*id = 4242')",
    ),
    search(
        "negations",
        '{ resource.k8s.namespace.name = "payment" && span.http.route !~ "/health.*"'
        " && span.http.response.status_code != 200 && duration > 200ms }",
        "has(resource_pairs, 'k8s.namespace.name=payment') AND attrs['http.route'] NOT IN ('', '/healthz')"
        " AND attrs['http.response.status_code'] != '200' AND duration > 2e8",
    ),
    search("links to a trace", '{ link:traceID = "$linked" }', "has(link_traces, '$linked')"),
    search(
        "failed child of a service",
        '{ resource.service.name = "checkout-api" } > { resource.service.name = "payment-api" && status = error }',
        f"service = 'payment-api' AND {ERROR} AND parent IN (SELECT span FROM spans WHERE service = 'checkout-api')",
    ),
    search(
        "errors by root service",
        '{ trace:rootService = "billing-core" && status = error }',
        f"{ERROR} AND trace IN (SELECT trace FROM spans WHERE service = 'billing-core' AND {ROOT})",
    ),
    search(
        "over 100 SQL calls",
        '{ span.db.system.name = "postgresql" } | count() > 100',
        "has(attr_pairs, 'db.system.name=postgresql')",
        having="n > 100",
    ),
    trace("trace by ID", "$trace"),
    # The console, on the last third of the period
    Query("console: services", "services", {"start": "$recent", "points": 36}),
    Query("console: one service", "services", {"start": "$recent", "points": 60, "service": "payment-api"}),
    Query("console: incidents", "incidents", {"start": "$recent"}),
    Query("console: errors", "errors", {"start": "$recent"}),
    Query("console: differences", "differences", {"start": "$recent", "selection": "{ status = error }"}),
]
