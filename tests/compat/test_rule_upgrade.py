"""Follows the rules of release 0.3.0 from feature level 8 across the rise to level 9 (ADR 157)."""

import os
import unittest

import harness
from fixture import Fixture
from harness import HOST, Json, sandbox, wait_for
from receiver import receiver
from rule_layers import FIRING, GAINING, MASKING, VALUES, firing_alerts, rules_of_all_tenants, statuses, stored_values
from test_releases import recorded

TAKT = os.environ["TAKT"]
RELEASE, SCENARIO = "06596fee", "rule-layers"
GAINED_VALUES = {"contact": "[email]", "support.contact": "[email]", "payment": "[card]"}


def values_before_the_upgrade() -> dict[str, dict[str, str]]:
    values = recorded(SCENARIO)[RELEASE]["results"]["stored values"]
    return {tenant: (VALUES if tenant in GAINING else {}) | dict(pairs) for tenant, pairs in values.items()}


def all_stored_values() -> dict[str, dict[str, str]]:
    return {tenant: stored_values(tenant) for tenant in MASKING}


def wait_for_evaluations() -> None:
    before = [rule["lastEvaluation"] for rule in rules_of_all_tenants()]

    def has_evaluated_each_rule() -> bool:
        rules = rules_of_all_tenants()
        return bool(rules) and all(rule["lastEvaluation"] not in before for rule in rules)

    wait_for("an evaluation of each rule", has_evaluated_each_rule)


class RuleUpgrade(unittest.TestCase):
    def assert_alerts_continue(self, fixture: Fixture) -> None:
        wait_for_evaluations()
        self.assertEqual(firing_alerts(), FIRING)
        self.assertNotIn("resolved", statuses(fixture.received))

    def test_the_settings_of_level_8_mask_and_alert_as_before(self) -> None:
        with sandbox(TAKT) as box:
            fixture = Fixture(box, RELEASE, SCENARIO)
            # The process has only the view that release 0.3.0 has saved.
            (box.directory / "data/control/control.redb").unlink()
            with receiver(fixture.received):
                box.start(fixture.config, {"control": {"addresses": f"{HOST}:{harness.NODES}"}})
                self.assertEqual(all_stored_values(), values_before_the_upgrade())
                self.assert_alerts_continue(fixture)

    def test_the_rise_of_the_level_keeps_every_rule_and_adds_the_missing_defaults(self) -> None:
        before = values_before_the_upgrade()
        after = {tenant: values | (GAINED_VALUES if tenant in GAINING else {}) for tenant, values in before.items()}

        def has_risen() -> bool:
            found = all_stored_values()
            for tenant, values in found.items():
                self.assertIn(values, (before[tenant], after[tenant]), tenant)
            return found == after

        with sandbox(TAKT) as box:
            fixture = Fixture(box, RELEASE, SCENARIO)
            with receiver(fixture.received):
                box.start(fixture.config)
                wait_for("the gained rules", has_risen)
                self.assert_alerts_continue(fixture)
                self.check_exemptions_and_attention(fixture)

                box.crash()
                box.start(fixture.config)
                wait_for("the same rules after a restart", has_risen)

    def check_exemptions_and_attention(self, fixture: Fixture) -> None:
        def exemptions(scope: Json) -> list[str]:
            listed = fixture.current_admin("AttributeRuleService/ListAttributeRules", scope=scope)
            return list(listed["inheritance"].get("exemptions", []))

        def notices() -> list[str]:
            needs = fixture.current_admin("AttentionService/GetAttention").get("needs", [])
            return [need["why"] for need in needs if "gained" in need["what"]]

        self.assertEqual(exemptions({"defaults": True}), ["bodies", "email"])
        for tenant in MASKING:
            self.assertEqual(exemptions({"tenant": tenant}), ["email"] if tenant == "weaker" else [], tenant)

        (notice,) = notices()
        self.assertIn(": hashing (card, email), silent (card, email).", notice)
        fixture.current_admin("AttributeRuleService/AcknowledgeGainedRules")
        self.assertEqual(notices(), [])
