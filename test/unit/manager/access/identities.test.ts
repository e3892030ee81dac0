/** Issuing, verifying and revoking tokens and certificates. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { beforeEach, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { sleep } from '../../../../src/base/clock.ts';
import {
  EXPIRED_KEPT_MS,
  REAP_INTERVAL_MS,
  reapIdentities,
} from '../../../../src/manager/access/identity-reaper.ts';
import { recordOf } from '../../../../src/manager/access/identity-records.ts';
import { CATCH_UP_MS, RECHECK_MS } from '../../../../src/manager/access/identity-verifier.ts';
import { IDENTITIES_MAX } from '../../../../src/model/access/identity.ts';
import { parseToken } from '../../../../src/model/access/token.ts';
import { createCertificateAuthority } from '../../../../src/pki/certificate-authority.ts';
import { identityCluster } from '../../../support/fixtures/identities.ts';

let c: Awaited<ReturnType<typeof identityCluster>>;
beforeEach(async () => {
  c = await identityCluster();
});

const verify = (token: string, isRechecked = false) =>
  c.verifier.verify({ kind: 'token', token }, 'here', isRechecked);
const legacy = (digit: string) =>
  c.verifier.verify(
    { kind: 'legacy', name: 'old', serial: digit.repeat(32), expiresAt: c.clock.nowMs() + 1 },
    'here',
    false,
  );
const refusal = (authentication: string) => ({ code: 'UNAUTHENTICATED', details: { authentication } });
const names = async () => (await c.call('identity.list')).map(({ name }) => name).sort();

it('a token identifies its holder, and only its hash is stored', async () => {
  const token = await c.token('ci', { role: 'deployer', stacks: ['shop', 'team-*'] });
  const { name, role, stacks, via } = await verify(token);
  assert.deepEqual([name, role, stacks, via], ['ci', 'deployer', ['shop', 'team-*'], 'token']);
  assert.ok(!JSON.stringify(c.log.batches).includes(parseToken(token).secret));
  assert.doesNotMatch(JSON.stringify(await c.call('identity.list')), /hash/);
});

it('says why a token is refused', async () => {
  const token = await c.token('ci', { ttlMs: 60_000 });
  await assert.rejects(verify(token.slice(0, -1)), refusal('malformed'));
  await assert.rejects(verify(`${token.slice(0, -8)}00000000`), refusal('unknown'));
  await assert.rejects(
    verify(await (await identityCluster({ id: 'd'.repeat(25) })).token('ci')),
    refusal('foreign'),
  );
  c.clock.advance(59_999);
  await verify(token);
  c.clock.advance(1);
  await assert.rejects(verify(token), refusal('expired'));
});

it("no token or certificate has a name of swarmd's own", async () => {
  const names = 'local anonymous swarmd autoscaler git Git auto-update atomic-rollback updater join node';
  for (const name of [...names.split(' '), 'join token rack7']) {
    await assert.rejects(c.token(name), /is reserved/);
    await assert.rejects(c.call('cluster.certificate', { name, hosts: null, role: 'viewer' }), /is reserved/);
  }
  await c.token('git-ci');
  // Version 0.1.0 issued these under any name.
  const { identity } = await c.call('cluster.certificate', { name: 'git', hosts: null });
  assert.equal(identity?.name, 'certificate git');
});

it('refuses bad names, roles, scopes and lifetimes', async () => {
  await c.token('taken');
  await assert.rejects(c.token('taken'), { code: 'ALREADY_EXISTS' });
  for (const terms of [
    { name: '' },
    { name: 'a\nb' },
    { name: 'local' },
    { role: 'root' },
    { role: 'deployer' },
    { role: 'operator', stacks: ['shop'] },
    { role: 'viewer', stacks: [''] },
    { role: 'viewer', stacks: [1] },
    { ttlMs: 0 },
    { ttlMs: 1e300 },
  ])
    await assert.rejects(c.token('x', terms), { code: 'INVALID_ARGUMENT' }, JSON.stringify(terms));
  assert.deepEqual(await names(), ['taken']);
});

it('a repeated create leaves the first token working, and names it', async () => {
  const params = { name: 'ci', role: 'viewer', once: 'k'.repeat(16) };
  const { token, identity } = await c.call('identity.create', params);
  await assert.rejects(c.call('identity.create', params), { details: { lostIdentity: identity.id } });
  assert.equal((await verify(token)).identityId, identity.id);
});

it('a replica catches up before it refuses a token, or serves a request that is not rechecked', async () => {
  const token = await c.token('ci');
  const [object] = c.log.store.all('identity');
  await verify(token, true);
  assert.equal(c.quorum.reads, 0);
  c.quorum.catchUp = () => c.call('identity.remove', { ref: 'ci' });
  await assert.rejects(verify(token), refusal('unknown'));
  c.quorum.catchUp = async () => c.log.apply([{ kind: 'create', table: 'identity', object }]);
  assert.equal((await verify(token, true)).name, 'ci');
});

it('open requests end at revocation, at expiry, and without the quorum', async () => {
  const ended: string[] = [];
  for (const [name, terms] of [
    ['removed', {}],
    ['brief', { ttlMs: 1_000 }],
    ['lasting', {}],
  ] as const)
    c.verifier.watch(await verify(await c.token(name, terms)), ({ message }) => ended.push(message));
  await c.call('identity.remove', { ref: 'removed' });
  assert.match(ended.splice(0).join(), /^the token of removed was revoked/);
  c.clock.advance(RECHECK_MS);
  await setImmediate();
  assert.match(ended.splice(0).join(), /^the token of brief expired/);
  c.quorum.catchUp = (signal) => sleep(c.clock, 2 * CATCH_UP_MS, signal);
  c.clock.advance(RECHECK_MS + CATCH_UP_MS);
  await setImmediate();
  assert.match(ended.join(), /^this manager cannot check tokens and certificates without the quorum/);
});

it('without the quorum, a legacy certificate is checked against the replica', async () => {
  await c.call('identity.revoke-legacy', { serial: 'b'.repeat(32), force: true });
  c.quorum.catchUp = () => Promise.reject(new Error('no leader'));
  await assert.rejects(legacy('b'), { code: 'UNAUTHENTICATED', message: /revoked/ });

  const ended: string[] = [];
  const caller = { ...(await legacy('a')), expiresAt: c.clock.nowMs() + 10 * RECHECK_MS };
  assert.equal(caller.role, 'admin');
  c.verifier.watch(caller, ({ code }) => ended.push(code));
  c.clock.advance(RECHECK_MS);
  await setImmediate();
  assert.deepEqual(ended, []);
  c.clock.advance(10 * RECHECK_MS);
  await setImmediate();
  assert.deepEqual(ended, ['UNAUTHENTICATED']);
});

it('the last admin is removed only by force or at the socket', async () => {
  const admin = await verify(await c.token('root'));
  await c.token('expired', { ttlMs: 1_000 });
  await c.token('viewer', { role: 'viewer' });
  c.clock.advance(1_000);
  await assert.rejects(c.call('identity.remove', { ref: 'root' }, admin), /last admin identity.*--force/);
  await c.call('identity.remove', { ref: 'viewer' }, admin);
  await c.call('identity.remove', { ref: 'root', force: true }, admin);
  await c.token('again');
  await c.call('identity.remove', { ref: 'again' });
  await assert.rejects(c.call('identity.revoke-legacy', { serial: 'all' }, await legacy('a')), /last admin/);
});

it('certificates are recorded under a unit that older daemons reject, and revoked by name', async () => {
  const issue = (terms: object) => c.call('cluster.certificate', { name: 'ci', ...terms });
  await c.token('ci', { role: 'viewer' });
  const { certificatePem, identity } = await issue({ role: 'viewer', ttlMs: 3_600_000 });
  assert.match(new X509Certificate(certificatePem).subject, /OU=swarmd-identity$/);
  assert.equal(identity?.expiresAt, Math.floor(c.clock.nowMs() / 1_000) * 1_000 + 3_600_000);
  await assert.rejects(issue({}), /already has the role viewer/);
  await c.call('identity.remove', { ref: 'ci' });
  assert.deepEqual(await names(), []);
  for (const _renewal of [1, 2]) assert.equal((await issue({})).identity?.role, 'admin');

  const [cluster] = c.log.store.all('cluster');
  const next = await createCertificateAuthority({ clusterId: cluster.id, nowMs: c.clock.nowMs() });
  const object = { ...cluster, rootCertificatePem: next.certificatePem };
  c.log.apply([{ kind: 'update', table: 'cluster', object, expect: cluster.meta.version }]);
  assert.deepEqual(
    (await c.call('identity.list')).map(({ status }) => status),
    ['expired', 'expired'],
  );
});

it('below level 4 only plain certificates are issued, as before', async () => {
  c = await identityCluster({ featureLevel: 3 });
  const { certificatePem } = await c.call('cluster.certificate', { name: 'any name' });
  assert.match(new X509Certificate(certificatePem).subject, /OU=swarmd-client$/);
  await assert.rejects(
    c.call('cluster.certificate', { name: 'ci', role: 'viewer' }),
    /needs feature level 4/,
  );
  await assert.rejects(c.token('ci'), /needs feature level 4/);
});

it('legacy certificates are admin until they are revoked, singly or all at once', async () => {
  assert.equal((await legacy('a')).role, 'admin');
  await c.call('identity.revoke-legacy', { serial: 'A'.repeat(32) });
  await assert.rejects(legacy('a'), refusal('revoked'));
  await legacy('b');
  await c.call('identity.revoke-legacy', { serial: 'all' });
  await assert.rejects(c.call('identity.remove', { ref: 'revoked-all' }), /cannot be undone/);
  for (const digit of 'ab') await assert.rejects(legacy(digit), refusal('revoked'));
});

it('a full table makes room only from expired records', async () => {
  await c.token('brief', { ttlMs: 1_000 });
  const fields = { name: 'n', kind: 'oidc', role: 'viewer', stacks: null, expiresAt: null } as const;
  for (let n = 1; n < IDENTITIES_MAX; n++)
    c.log.apply([{ kind: 'create', table: 'identity', object: recordOf(`${n}-`.padEnd(64, '0'), fields) }]);
  await assert.rejects(c.token('more'), { code: 'RESOURCE_EXHAUSTED' });
  c.clock.advance(1_000);
  await c.token('more');
  assert.equal(c.log.store.count('identity'), IDENTITIES_MAX);
  await c.call('identity.remove', { ref: 'n' });
  assert.deepEqual(await names(), ['more']);
});

it('the leader deletes records a day after they expired', async () => {
  await c.token('old', { ttlMs: 1_000 });
  await c.token('recent', { ttlMs: EXPIRED_KEPT_MS });
  await c.token('lasting');
  c.clock.advance(EXPIRED_KEPT_MS);
  const stop = new AbortController();
  const reaping = reapIdentities(c.log.store, { proposer: c.log, clock: c.clock }, stop.signal);
  c.clock.advance(REAP_INTERVAL_MS);
  await setImmediate();
  stop.abort();
  await reaping;
  assert.deepEqual(await names(), ['lasting', 'recent']);
});
