// @generated
/// All marks in the protos.
pub const MARKS: &[LevelMark] = &[
    LevelMark { name: "takt.control.log.v1.LedgerEvent.prices_deleted", value: None, level: 9 },
    LevelMark { name: "takt.control.log.v1.LedgerEvent.terms_deleted", value: None, level: 9 },
    LevelMark { name: "takt.control.log.v1.PostedUsage.time", value: None, level: 9 },
    LevelMark { name: "takt.control.log.v1.Book.timelines", value: None, level: 9 },
    LevelMark { name: "takt.control.log.v1.TenantEvent.suspension_confirmed", value: None, level: 9 },
    LevelMark { name: "takt.control.log.v1.Event.rules", value: None, level: 9 },
    LevelMark { name: "takt.control.log.v1.State.rule_sets", value: None, level: 9 },
    LevelMark { name: "takt.control.v1.UsageRange.last_used_at", value: None, level: 9 },
];
