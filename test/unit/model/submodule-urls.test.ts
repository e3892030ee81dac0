/** Where submodules are fetched from, and which of those requests carry the stack's credentials. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reachOf, submoduleUrls } from '../../../src/model/follow/submodule-urls.ts';

const [HTTPS, SCP] = ['https://git.example/team/shop.git', 'git@git.example:team/shop.git'];

/** A `+` marks credentials. */
function tried(written: string, followed: string, parent = followed, reach: string | null = ''): string {
  const urls = submoduleUrls(written, { url: parent, reach }, followed);
  return urls.ok
    ? urls.value.map((one) => `${one.hasCredentials ? '+' : ''}${one.url}`).join(' ')
    : urls.reason;
}

test("a relative URL starts from its parent's URL", () => {
  for (const [written, followed, expected] of [
    ['../lib.git', HTTPS, '+https://git.example/team/lib.git'],
    ['../../other/lib/', `${HTTPS}/`, '+https://git.example/other/lib'],
    ['./lib', HTTPS, '+https://git.example/team/shop.git/lib'],
    ['../lib.git', SCP, '+git@git.example:team/lib.git'],
    ['../lib.git', 'git@git.example:shop.git', '+git@git.example:lib.git'],
    ['../lib.git', 'git@[::1]:/srv/shop.git', '+git@[::1]:/srv/lib.git'],
    ['../lib.git', 'ssh://git@git.example:2222/shop.git', '+ssh://git@git.example:2222/lib.git'],
  ] as const)
    assert.equal(tried(written, followed), expected);
  assert.equal(tried('../b', HTTPS, 'https://other.example/a'), 'https://other.example/b');
});

test("credentials go only to the stack's protocol, host and port", () => {
  for (const url of ['https://GIT.example/lib', 'https://git.example:443/lib'])
    assert.equal(tried(url, HTTPS), `+${url}`);
  assert.equal(tried('https://ann@git.example/lib', HTTPS), '+https://git.example/lib');
  for (const url of [
    'https://other.example/lib',
    'https://git.example.other.example/lib',
    'https://git.example:8443/lib',
    'http://git.example/lib',
    'git://git.example/lib',
  ])
    assert.equal(tried(url, HTTPS), url);
  assert.equal(tried('https://git.example@other.example/lib', HTTPS), 'https://other.example/lib');
});

test("below another server's repository, no form of URL gets credentials", () => {
  for (const followed of [HTTPS, SCP])
    for (const written of ['https://git.example/team/lib', 'git@git.example:team/lib', '../lib'])
      assert.equal(tried(written, followed, HTTPS, null), 'https://git.example/team/lib');
});

test("a third party on the stack's server passes credentials only to its own repositories", () => {
  for (const followed of [HTTPS, SCP]) {
    /** Whether the last of these nested submodules gets credentials. */
    const isOpened = (...paths: string[]): boolean => {
      let parent = { url: followed, reach: '' as string | null };
      const urls = paths.map((path) => `https://git.example/${path}`);
      for (const url of urls.slice(0, -1)) parent = { url, reach: reachOf(url, parent, followed) };
      return tried(urls.at(-1) ?? '', followed, parent.url, parent.reach).includes('+');
    };
    assert.ok(isOpened('other/lib'));
    assert.ok(isOpened('Team/lib', 'team/group/a', 'other/lib'));
    assert.ok(isOpened('other/lib', 'other/group/a', 'other/b'));
    for (const path of ['team/a', 'others/a', 'other/../team/a', 'other/%2e%2e/team/a', 'other'])
      assert.ok(!isOpened('other/lib', path), path);
    assert.ok(!isOpened('team/lib', 'other/lib', 'other/a', 'team/a'));
    assert.ok(!isOpened('team/../other/lib', 'team/a'));
  }
});

test('a URL for which the stack has no key or token is read in a way that can work', () => {
  assert.equal(tried('git@git.example:team/lib.git', HTTPS), '+https://git.example/team/lib.git');
  assert.equal(tried('ssh://git@git.example:2222/team/lib', HTTPS), '+https://git.example/team/lib');
  for (const followed of [HTTPS, SCP])
    assert.equal(tried('git@other.example:team/lib.git', followed), 'https://other.example/team/lib.git');
  assert.equal(
    tried('https://git.example/team/lib', SCP),
    'https://git.example/team/lib +git@git.example:team/lib',
  );
});

test('a path of the managers, a helper, an option and a password are refused', () => {
  for (const url of ['/srv/lib.git', 'file:///srv/lib.git', 'lib', '~/lib', '--upload-pack=x', ''])
    assert.match(tried(url, HTTPS), /^is a path on the managers/, url);
  assert.match(tried('../lib.git', '/srv/shop.git'), /^is a path on the managers/);
  assert.equal(tried('../../../lib', HTTPS), 'leads out of the git server');
  for (const url of ['ext::true', 'ssh://-oX/lib', 'https://ann:hunter2@git.example/lib', '../lib\n'])
    assert.match(tried(url, HTTPS), /^must be an https, .* without a password or a query$/, url);
});
