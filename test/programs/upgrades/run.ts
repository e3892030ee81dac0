/**
 * `npm run test:slow -- upgrades` upgrades a running cluster of each release before the last, with the checks of
 * test/e2e/upgrade.test.ts. The new version is the checkout, or SWARMD_TEST_BINARY.
 */
import { testUpgradesFrom } from '../../e2e/lib/live-upgrade.ts';
import { releases } from '../../support/release.ts';

testUpgradesFrom(releases.slice(0, -1));
