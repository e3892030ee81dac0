/** Which tag a pattern follows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isTagOrPattern } from '../../../src/model/follow/git-names.ts';
import { newestRelease } from '../../../src/model/follow/releases.ts';

const cases: readonly (readonly [pattern: string, tags: string, newest: string | undefined])[] = [
  ['v*', 'v1.9.0 v1.10.0 v1.2.30', 'v1.10.0'],
  ['v*', 'v1.0.0 v2.0.0-rc.1 v2.0.0rc1 v2.0.0.beta v2.0.0-0 v2-beta vendor-7 v', 'v1.0.0'],
  ['v*', 'v2.0.0-rc.1', undefined],
  ['v*', 'v2 v2.0 v2.0.1', 'v2.0.1'],
  ['v*', 'v1.2.0+build.9 v1.2.1+build.1', 'v1.2.1+build.1'],
  ['v*', 'v1.0 api/v2.0 2.0', 'v1.0'],
  ['*', '1.9 v1.10 latest nightly-20270101', 'v1.10'],
  ['v1.*', 'v1.4.2 v10.0.0 v2.0.0 v1x5', 'v1.4.2'],
  ['v1.2.*', 'v1.2.3 v1.2.4-0', 'v1.2.3'],
  ['v*.*.*', 'v3 v2.9.9 v2.10.0', 'v2.10.0'],
  ['v*-rc*', 'v1.2-rc3 v1.2.1-rc.2 v1.2.1-rc.10 v1.3.0', 'v1.2.1-rc.10'],
  ['release-*', 'release-2026-12-31 release-2027-01-04 release-candidate', 'release-2027-01-04'],
  ['shop/v*', 'shop/v1.0 blog/v2.0', 'shop/v1.0'],
  ['c++(*)', 'c++(1) cc(2)', 'c++(1)'],
  ['v*', 'v1.01 v1.1', 'v1.1'],
];
for (const [pattern, tags, newest] of cases)
  test(`${pattern} among ${tags}, in either order`, () => {
    assert.equal(newestRelease(pattern, tags.split(' ')), newest);
    assert.equal(newestRelease(pattern, tags.split(' ').reverse()), newest);
  });

test('a pattern has only a few stars, and is no option of git', () => {
  for (const tag of ['v1', '*', 'v*.*.*-rc*']) assert.ok(isTagOrPattern(tag), tag);
  for (const tag of ['-*', 'v[0-9]*', 'v?', '*:*', '*****']) assert.ok(!isTagOrPattern(tag), tag);
});
