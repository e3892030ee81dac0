/**
 * A running cluster of the last release is upgraded. `npm run test:slow -- upgrades` has the earlier ones.
 * @needs hosts release
 */
import { releases } from '../support/release.ts';
import { testUpgradesFrom } from './lib/live-upgrade.ts';

testUpgradesFrom(releases.slice(-1));
