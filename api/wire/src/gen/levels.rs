// @generated
/// All marks in the protos.
pub const MARKS: &[LevelMark] = &[
    LevelMark { name: "takt.control.log.v1.TenantEvent.suspension_confirmed", value: None, level: 9 },
];
