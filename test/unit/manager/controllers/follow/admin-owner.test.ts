/** How long a repository that an admin followed keeps deploying. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { deletionOf } from '../../../../../src/manager/access/identity-records.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { recordOwner } from '../../../../../src/manager/controllers/follow/owner.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { Identity } from '../../../../../src/model/access/identity.ts';
import type { LeaderMethod } from '../../../../../src/model/api.ts';
import type { SourceSpec } from '../../../../../src/model/follow/source.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import { aProject, stack, web } from '../../../../support/fixtures/followed-project.ts';
import { StackCluster } from '../../../../support/fixtures/stack-cluster.ts';

const { certificatePem } = await createCertificateAuthority({ clusterId: 'c', nowMs: Date.now() });
const serial = 'a'.repeat(32);
const GRANT = { stack, allows: ['follow=/shop'] };
const ANN = { name: 'ann', role: 'admin', stacks: null } as const;
const RECORDS = {
  'sign-in': { kind: 'oidc', origin: { subject: 'ann', groups: [] } },
  'CI job': { kind: 'oidc', origin: { subject: 'ann', groups: [], trust: 'ci' } },
  token: { kind: 'token' },
  'lasting token': { kind: 'token' },
  certificate: { kind: 'certificate' },
  'legacy certificate': { kind: 'certificate' },
} as const;

/** The admin ann follows with a credential that lasts a minute. */
async function ofAdmin(t: TestContext, credential: keyof typeof RECORDS, isProject = true) {
  const project = await aProject(t);
  const { cluster } = project;
  const { log, store } = cluster;
  const root = { ...store.all('cluster')[0], rootCertificatePem: certificatePem };
  log.apply([{ kind: 'update', table: 'cluster', object: root, expect: root.meta.version }]);
  const terms = { ...ANN, ...(credential !== 'lasting token' && { expiresAt: log.nowMs + 60_000 }) };
  const record = RECORDS[credential];
  const object: Identity = { id: 'a1', meta: NEW_META, hash: 'a1', expiresAt: null, ...terms, ...record };
  const isLegacy = credential === 'legacy certificate';
  if (!isLegacy) log.apply([{ kind: 'create', table: 'identity', object }]);
  const caller: Caller = {
    ...terms,
    via: record.kind,
    from: 'test',
    ...(isLegacy ? { serial } : { identityId: 'a1' }),
  };
  const call = (method: LeaderMethod, params = {}, as = LOCAL_ADMIN) =>
    runMethod({ ...cluster.context, caller: as }, method, params, t.signal);
  if (!isProject)
    log.apply(store.all('secret').map(({ id }) => ({ kind: 'delete', table: 'secret', id, expect: null })));
  const spec = { url: '/shop', resolveImage: 'never', ...(isProject && { project: {} }) };
  const follow = (as: Caller) => call('source.follow', { stack, spec }, as);
  const { warnings } = (await follow(caller)).changes;
  await cluster.run(1);
  return { ...project, call, caller, follow, warnings };
}

for (const [credential, method, params, isProject] of [
  ['sign-in', 'identity.remove', { ref: 'ann' }, true],
  ['sign-in', 'identity.remove', { ref: 'a1' }, false],
  ['sign-in', 'oidc.unset', {}, true],
  ['CI job', 'trust.remove', { name: 'ci' }, false],
  ['token', 'identity.remove', { ref: 'git-shop' }, true],
  ['lasting token', 'identity.remove', { ref: 'ann' }, false],
  ['certificate', 'identity.remove', { ref: 'a1' }, true],
  ['legacy certificate', 'identity.revoke-legacy', { serial }, false],
] as const)
  test(`${method} of an admin's ${credential} pauses a ${isProject ? 'project' : 'stack'} until a takeover`, async (t) => {
    const { cluster, call, follow, push, image, alerts } = await ofAdmin(t, credential, isProject);
    cluster.log.apply([
      { kind: 'create', table: 'provider', object: { id: 'oidc', meta: NEW_META, groups: [] } as never },
      { kind: 'create', table: 'trust', object: { ...ANN, id: 'ci', meta: NEW_META } as never },
    ]);
    await push('services: {web: {image: v2, privileged: true}}', 8);
    const { warnings } = await call(method, params);
    assert.match(
      warnings.join(),
      /^stack shop keeps running.*: swarmd (up|stack deploy) --follow \/shop .*shop$/,
    );
    for (const version of ['v3', 'v4', 'v5']) await push(web(version), 0.25);
    assert.deepEqual([image(), alerts], ['v2', ['poll-failed']]);
    await follow(LOCAL_ADMIN);
    await cluster.run(8);
    await push(web('v6'), 1);
    assert.deepEqual([image(), cluster.store.get('identity', 'git-shop')], ['v6', undefined]);
  });

for (const credential of ['sign-in', 'CI job', 'token', 'legacy certificate'] as const)
  test(`following outlasts an admin's ${credential} only by a listed grant`, async (t) => {
    const { cluster, call, warnings, push, image, source } = await ofAdmin(t, credential, false);
    assert.match(warnings.join(), /swarmd grant rm shop '?follow=\/shop'?$/);
    assert.deepEqual(cluster.store.get('grant', stack)?.allows, GRANT.allows);
    await call('grant.remove', GRANT);
    await push(web('v2'), 1);
    await cluster.skip(100);
    await push(web('v3'), 1);
    assert.equal(image(), 'v2');
    assert.match(source().problem?.message ?? '', /swarmd grant add shop/);
    cluster.log.apply([deletionOf({ id: 'a1' })]);
    await call('grant.add', GRANT);
    await push(web('v4'), 1);
    await call('identity.remove', { ref: 'ann' });
    await push(web('v5'), 1);
    assert.equal(image(), 'v4');
  });

test('a revocation during a fetch or a call leaves nothing that deploys', async (t) => {
  const { cluster, call, caller, follow, push, image } = await ofAdmin(t, 'sign-in', false);
  await push(web('v2'), 1, { seconds: 3 });
  await call('identity.remove', { ref: 'ann' });
  await cluster.run(4);
  await push(web('v3'), 1);
  assert.equal(image(), 'v1');
  await follow(caller);
  await push(web('v4'), 1);
  assert.equal(image(), 'v3');
});

test('a copy is no remaining admin, and does not keep the name of an expired token', async (t) => {
  const { cluster, call, caller } = await ofAdmin(t, 'token');
  await assert.rejects(call('identity.remove', { ref: 'a1' }, caller), /the last admin/);
  cluster.log.apply([deletionOf({ id: 'a1' })]);
  const { identity } = await call('identity.create', { name: 'ann', role: 'admin' });
  assert.equal(await call('identity.remove', { ref: identity.id }), null);
});

test('the socket and a lasting token get no grant, and older managers get nothing new', async (t) => {
  const { cluster, caller, warnings } = await ofAdmin(t, 'lasting token');
  assert.deepEqual([warnings, cluster.store.count('grant'), cluster.store.count('identity')], [[], 0, 1]);
  const source = { id: stack, spec: { url: '/shop' } as SourceSpec };
  for (const context of [
    { ...cluster.context, caller: LOCAL_ADMIN },
    { ...new StackCluster(LEVEL_0_3).context, caller },
  ])
    assert.deepEqual(recordOwner(context, source), { owner: {}, actions: [], notices: [] });
});
