/** What a source may pass to git. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  isRefName,
  isSameRepository,
  isRepositoryPath,
  parseGitCredentials,
  parseGitUrl,
} from '../../../src/model/follow/git-names.ts';
import { parseSourceSpec } from '../../../src/model/validation/source.ts';

test('the usual forms of a URL are accepted', () => {
  const urls = {
    'https://git.example.com/team/shop.git': ['https', 'git.example.com'],
    'http://[::1]:3000/shop': ['http', '[::1]:3000'],
    'ssh://git@example.com:2222/~team/shop': ['ssh', 'example.com:2222'],
    'git@example.com:team/shop.git': ['ssh', 'example.com'],
    'git://example.com/shop': ['git', 'example.com'],
    'file:///srv/shop': ['file', ''],
    '/srv/my shop': ['file', ''],
  };
  for (const [url, [protocol, host]] of Object.entries(urls))
    assert.deepEqual(parseGitUrl(url), { ok: true, value: { protocol, host } });
});

test('a URL that is an option, selects a helper or holds a secret is refused, and not quoted', () => {
  const urls = [
    '--upload-pack=hunter2',
    'ext::hunter2',
    'fd::3',
    'hunter2://host/x',
    'ssh://-oOption=hunter2/x',
    '-o@host:hunter2',
    'host:-hunter2',
    './hunter2',
    '',
    'https://host/x\nhunter2',
    'https://user:hunter2@host/x',
    'https://user:hun/ter2@host/x',
    'https://hunter2@host/x',
    'ssh://user:hunter2@host/x',
    'user:hunter2@host:x',
    'https://host/x?token=hunter2',
  ];
  for (const url of urls) {
    const spec = parseSourceSpec({ url, credentials: 'git' });
    assert.ok(!spec.ok, url);
    assert.match(spec.reason, /^url: must/);
    assert.doesNotMatch(spec.reason, /hunter2/);
  }
});

test('a reference is one name, never an option, a pattern or a refspec', () => {
  for (const name of ['main', 'release/1.2', 'v1.0+build', 'grün']) assert.ok(isRefName(name), name);
  for (const name of ['-x', 'a:b', 'a*', 'a b', 'a..b', 'a^{}', 'a@{1}', 'a/', '.a', 'a.lock', 'a\n'])
    assert.ok(!isRefName(name), name);
});

test('a path stays in the repository', () => {
  for (const path of ['compose.yml', './a/b.yml', 'a/../b', '.env', '..a'])
    assert.ok(isRepositoryPath(path), path);
  for (const path of ['', '-', '/etc/a', '../a', 'a/../../b', '.', 'a\nb'])
    assert.ok(!isRepositoryPath(path), path);
});

test('credentials are read as people save them', () => {
  const login = (text: string): unknown => {
    const result = parseGitCredentials('https', text);
    return result.ok && result.value.kind === 'password'
      ? [result.value.username, result.value.password]
      : null;
  };
  assert.deepEqual(login('\uFEFFtoken\r\n'), ['x-access-token', 'token']);
  assert.deepEqual(login('me:a:b c\n'), ['me', 'a:b c']);
  assert.equal(login('me:a\nhost=other'), null);
  const key = '-----BEGIN TEST PRIVATE KEY-----\nAAAA\n-----END TEST PRIVATE KEY-----\n';
  assert.deepEqual(parseGitCredentials('ssh', `host ssh-ed25519 BBBB\n${key}`.replaceAll('\n', '\r\n')), {
    ok: true,
    value: { kind: 'key', privateKey: key, knownHosts: 'host ssh-ed25519 BBBB\n' },
  });
  assert.equal(parseGitCredentials('ssh', key).ok, false);
});

test('the URLs of one repository match, and those of a fork do not', () => {
  const matches = (url: string): boolean => isSameRepository(url, 'https://example.com/team/shop.git');
  for (const url of [
    'git@example.com:team/shop.git',
    'ssh://git@example.com:2222/team/shop',
    'https://u:p@example.com/Team/shop/',
  ])
    assert.ok(matches(url), url);
  for (const url of ['https://example.com/fork/shop.git', 'https://example.org/team/shop.git', '/team/shop'])
    assert.ok(!matches(url), url);
});
