import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ok } from '../../../src/base/result.ts';
import { checkTarget, parseCredentials, parseTargetUrl } from '../../../src/model/volumes/target.ts';

it('parses the three kinds of target', () => {
  for (const [url, address] of Object.entries({
    '/mnt/my backups/': { kind: 'directory', path: '/mnt/my backups' },
    's3:s3.example.com/b': { kind: 's3', endpoint: 's3.example.com', path: 'b' },
    's3:http://[::1]:9000/b/c/': { kind: 's3', endpoint: 'http://[::1]:9000', path: 'b/c' },
    'sftp:me@nas:/b': { kind: 'sftp', user: 'me', host: 'nas', port: 22, path: '/b' },
    'sftp://me@nas:23//b': { kind: 'sftp', user: 'me', host: 'nas', port: 23, path: '/b' },
  }))
    assert.deepEqual(parseTargetUrl(url), ok(address));
});

it('reads values of several lines', () => {
  const pem = '-----BEGIN A KEY-----\nabc=\n-----END A KEY-----';
  assert.deepEqual(
    parseCredentials(
      `\uFEFF# note\r\n\nexport AWS_REGION=a=b \nSSH_PRIVATE_KEY=${pem}\nSSH_KNOWN_HOSTS="a\nb"`,
    ),
    ok({ AWS_REGION: 'a=b', SSH_PRIVATE_KEY: pem, SSH_KNOWN_HOSTS: 'a\nb' }),
  );
});

it('refuses anything else without repeating it', () => {
  const results = [
    ...[
      '',
      '/',
      'b',
      '/a/../b',
      '/a\nb',
      'rclone:b',
      's3:host',
      's3:https://me:hidden@host/b',
      'sftp:me@-v:/b',
      'sftp://me@nas:0//b',
    ].map(parseTargetUrl),
    ...[
      'hidden',
      'hidden=',
      'RESTIC_PASSWORD_COMMAND=hidden',
      'AWS_REGION="hidden',
      'AWS_REGION=a\nAWS_REGION=b',
    ].map(parseCredentials),
    checkTarget('s3:host/b', {}),
    checkTarget('/b', { AWS_REGION: 'hidden' }),
    checkTarget('sftp:me@nas:/b', { SSH_PRIVATE_KEY: 'hidden' }),
    checkTarget('s3:host/b', { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b', PATH: 'hidden' }),
  ];
  assert.deepEqual(
    results.filter((result) => result.ok || result.reason.includes('hidden')),
    [],
  );
});

it("takes a machine's role only on request, and instead of keys", () => {
  const role = { AWS_INSTANCE_ROLE: 'true' };
  const isTaken = (credentials: Record<string, string>): boolean => checkTarget('s3:host/b', credentials).ok;
  assert.ok(isTaken({ ...role, S3_BUCKET_LOOKUP: 'dns' }));
  const wrong = [
    {},
    { AWS_INSTANCE_ROLE: 'false' },
    { ...role, AWS_ACCESS_KEY_ID: 'a' },
    { ...role, S3_BUCKET_LOOKUP: 'x' },
  ];
  assert.deepEqual(wrong.filter(isTaken), []);
});
