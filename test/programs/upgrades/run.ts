/**
 * `npm run test:slow -- upgrades [RELEASE...]` upgrades a running cluster of each release before the last, with
 * the checks of test/e2e/upgrade.test.ts. The new version is the checkout, or SWARMD_TEST_BINARY.
 */
import assert from 'node:assert/strict';
import { testUpgradesFrom } from '../../e2e/lib/live-upgrade.ts';
import { type Release, releases } from '../../support/release.ts';

const selected = process.argv.slice(2);
for (const name of selected) assert.ok(releases.includes(name as Release), `there is no release ${name}`);
testUpgradesFrom(selected.length > 0 ? (selected as Release[]) : releases.slice(0, -1));
