/** Addresses, ssh's command line, and text that crosses into a shell. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { shellQuote } from '../../../src/base/shell-word.ts';
import { withSettings } from '../../../src/host/remote/config-text.ts';
import { parseSshAddress } from '../../../src/host/remote/ssh-address.ts';
import { sshLauncher, sshSettingsOf } from '../../../src/host/remote/ssh.ts';
import { printable } from '../../../src/host/remote/text.ts';

test('an address has an optional user, port and socket', () => {
  const parts = (url: string): unknown[] => Object.values(parseSshAddress(url)).slice(1);
  assert.deepEqual(parts('ssh://web_1'), [null, 'web_1', null, null]);
  assert.deepEqual(parts('ssh://root@web.example.com/'), ['root', 'web.example.com', null, null]);
  assert.deepEqual(parts('ssh://me@corp@[fd00::1]:2222/run/a b.sock'), [
    'me@corp',
    'fd00::1',
    2222,
    '/run/a b.sock',
  ]);
});

test('a name that ssh could read as an option or pass to a shell is invalid', () => {
  const names = [
    '',
    '-v',
    '-l@host',
    '@host',
    'a b',
    'a;b',
    '$(a)',
    '`a`@host',
    '%h',
    '[a]',
    'host\n',
    'fd00::1',
  ];
  for (const name of [...names, 'host:0', 'host:65536', 'host:x', 'host/a\nb'])
    assert.throws(() => parseSshAddress(`ssh://${name}`), { code: 'INVALID_ARGUMENT' }, name);
  assert.throws(() => parseSshAddress('root@host'), /expected ssh:\/\//);
});

test('a password in an address is rejected without being repeated', () => {
  assert.throws(
    () => parseSshAddress('ssh://me:secret@host'),
    /"ssh:\/\/\*\*\*@host": it must not contain a password/,
  );
});

test('the host follows the options, and no option touches host keys', () => {
  const { argv, startMs } = sshLauncher(parseSshAddress('ssh://me@host:2222'), sshSettingsOf({}, false));
  assert.deepEqual(argv.slice(-7), ['-l', 'me', '-p', '2222', '--', 'host', 'sh']);
  assert.doesNotMatch(argv.join(' '), /HostKey|KnownHosts|BatchMode/i);
  assert.equal(startMs, 30_000);
});

test('a person gets time to answer prompts, and SWARMD_SSH_TIMEOUT sets the rest', () => {
  const settings = sshSettingsOf({ SWARMD_SSH_TIMEOUT: '5' }, true);
  assert.equal(sshLauncher(parseSshAddress('ssh://host'), settings).startMs, 130_000);
  assert.throws(() => sshSettingsOf({ SWARMD_SSH_TIMEOUT: 'soon' }, true), /invalid SWARMD_SSH_TIMEOUT/);
});

test('a shell reads any quoted text back unchanged', async () => {
  const words = [...(await fc.sample(fc.string(), 200)), "it's", '$HOME\n`id`\\'];
  const output = execFileSync('sh', ['-c', `printf '%s\\0' ${words.map(shellQuote).join(' ')}`], {
    encoding: 'utf8',
  });
  assert.deepEqual(output.split('\0').slice(0, -1), words);
});

test("a host's text cannot control the terminal", () => {
  assert.equal(printable('\x1b[2Jone\r\n\x1b]0;title\x07two\tthree\b'), 'one\ntwo three');
});

test('a setting replaces its own line and keeps the rest of the file', () => {
  const text = '\uFEFFdata-dir: /old\r\n# engine-host: none\r\nlog-level: debug';
  assert.equal(
    withSettings(text, { 'data-dir': '/a "$&"', 'engine-host': 'none' }),
    '\uFEFFdata-dir: "/a \\"$&\\""\r\n# engine-host: none\r\nlog-level: debug\nengine-host: "none"\n',
  );
});
