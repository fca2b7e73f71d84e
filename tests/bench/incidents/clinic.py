"""An appointment booking system. It uses HTTP, has a wide and shallow call graph, and is partly in a service mesh."""

from system import Call, ExternalCall, Operation, Parallel, Publish, Query, Sometimes, System, WithFallback

PEOPLE = Query("postgresql", "people")
CALENDAR = Query("mysql", "calendar")
SESSIONS = Query("redis", "sessions")

OPERATIONS = {
    "portal/home": Operation(
        4, [Call("identity/verify"), Parallel([Call("patients/profile"), WithFallback(Call("tips/today"))])]
    ),
    "portal/search": Operation(6, [Call("doctors/find"), Call("slots/free")]),
    "portal/book": Operation(5, [Call("identity/verify"), Call("booking/create")]),
    "portal/chart": Operation(7, [Call("identity/verify"), Call("patients/history")]),
    "portal/login": Operation(3, [Call("identity/login")]),
    "portal/refer": Operation(4, [Call("referrals/send")]),
    "portal/events": Operation(45_000, []),
    "identity/verify": Operation(2, [SESSIONS]),
    "identity/login": Operation(60, [PEOPLE]),
    "patients/profile": Operation(8, [PEOPLE]),
    "patients/history": Operation(12, [Call("records/fetch")]),
    "patients/export": Operation(400, [PEOPLE]),
    "records/fetch": Operation(35, []),
    "tips/today": Operation(9, []),
    "doctors/find": Operation(20, [PEOPLE, Sometimes(0.3, ExternalCall("maps.example"))]),
    "slots/free": Operation(10, [CALENDAR]),
    "booking/create": Operation(12, [CALENDAR, Call("billing/cover"), Publish("bookings", "reminders/plan")]),
    "billing/cover": Operation(9, [ExternalCall("insurer.example")]),
    "referrals/send": Operation(25, [PEOPLE]),
    "reminders/plan": Operation(15, [ExternalCall("sms.example")]),
    "sweeper/expire": Operation(900, [CALENDAR, CALENDAR, CALENDAR]),
    "reports/hourly": Operation(20, [Call("patients/export")]),
    "partner-sync/pull": Operation(5, [Call("slots/free")]),
}

CLINIC = System(
    name="clinic",
    operations=OPERATIONS,
    entry_weights={
        "portal/home": 30,
        "portal/search": 27,
        "portal/book": 15,
        "portal/chart": 17,
        "portal/login": 8,
        "portal/refer": 3,
    },
    timeout_seconds=2.0,
    services_with_sidecar={"booking", "slots", "billing"},
    untraced_services={"records"},
    retrying_services={"portal", "booking"},
    core_services=["patients", "doctors", "slots"],
    auth_service="identity",
    optional_service="tips",
    quiet_service="referrals",
    consumer_service="reminders",
    polled_service="slots",
    provider_host="insurer.example",
    main_database="people",
    login_operation="portal/login",
    stream_operation="portal/events",
    cron_job="sweeper/expire",
    batch_job="reports/hourly",
    polling_job="partner-sync/pull",
)
