/** How long a followed project has the rights of the person who followed it. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { mayReadStored } from '../../../../../src/manager/records/audit/list.ts';
import { covers } from '../../../../../src/model/access/grant.ts';
import type { Identity } from '../../../../../src/model/access/identity.ts';
import type { LeaderMethod } from '../../../../../src/model/api.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import { StackCluster } from '../../../../support/fixtures/stack-cluster.ts';
import { aProject, stack, web } from '../../../../support/fixtures/followed-project.ts';

/** A project that the deployer ann has followed with a sign-in that lasts a minute. */
async function ofSignIn(t: TestContext, origin = {}) {
  const project = await aProject(t);
  const { cluster } = project;
  const terms = {
    name: 'ann',
    role: 'deployer',
    stacks: [stack],
    expiresAt: cluster.log.nowMs + 60_000,
  } as const;
  const object = {
    ...terms,
    id: 'a1',
    meta: NEW_META,
    kind: 'oidc',
    hash: 'a1',
    origin: { subject: 'ann', groups: [], ...origin },
  } as const;
  cluster.log.apply([{ kind: 'create', table: 'identity', object }]);
  const caller = { ...terms, via: 'oidc', from: 'test', identityId: 'a1' } as const;
  const asAnn = (method: LeaderMethod, params = {}) =>
    runMethod({ ...cluster.context, caller }, method, params, t.signal);
  const spec = {
    url: 'https://git.invalid/shop',
    resolveImage: 'never',
    composeFiles: ['a b.yml'],
    project: { traefikLabels: true },
  };
  const { changes } = await asAnn('source.follow', { stack, spec, values: { variables: { TOKEN: 'kept' } } });
  await cluster.run(1);
  const signIn = (id: string, over: Partial<Identity> = {}): void => {
    const next = { ...object, id, hash: id, expiresAt: cluster.log.nowMs + 3_600_000, ...over };
    cluster.log.apply([{ kind: 'create', table: 'identity', object: next }]);
  };
  return { ...project, caller, asAnn, signIn, spec, warnings: changes.warnings };
}

const GRANT = { stack, allows: ['follow=https://git.invalid/shop'] };
const ADVICE = /swarmd grant add shop '?follow=https:\/\/git.invalid\/shop'?$/;

for (const end of ['expiry', 'sign-out'])
  test(`following pauses with an alert at the ${end}, until the same person signs in`, async (t) => {
    const { cluster, asAnn, signIn, warnings, push, image, source, alerts } = await ofSignIn(t);
    assert.match(warnings.join(), ADVICE);
    await (end === 'expiry' ? cluster.skip(100) : asAnn('oidc.logout'));
    signIn('namesake', { origin: { subject: 'other', groups: [] } });
    signIn('job', { origin: { subject: 'ann', groups: [], trust: 'github' } });
    for (const version of ['v2', 'v3', 'v4']) await push(web(version), 0.25);
    assert.deepEqual([image(), alerts], ['v1', ['poll-failed']]);
    assert.match(source().problem?.message ?? '', ADVICE);
    signIn('a2');
    await cluster.skip(600);
    assert.deepEqual([image(), alerts], ['v4', ['poll-failed', 'resolved']]);
  });

test('a build that outlasts the sign-in is deployed only after the next sign-in', async (t) => {
  const { cluster, asAnn, signIn, push, image, git } = await ofSignIn(t);
  await push(web('v2'), 1, { seconds: 3 });
  assert.equal(git.running, 1);
  await asAnn('oidc.logout');
  await cluster.run(4);
  assert.equal(image(), 'v1');
  signIn('a2');
  await cluster.skip(600);
  await cluster.run(4);
  assert.equal(image(), 'v2');
});

test('a later sign-in with fewer rights pauses following, and a higher role adds no rights', async (t) => {
  for (const [terms, problem] of [
    [{ role: 'viewer' }, /fewer rights/],
    [{ stacks: ['blog'] }, /fewer rights/],
    [{ role: 'admin', stacks: null }, /grant add shop privileged/],
  ] as const) {
    const { signIn, push, image, source } = await ofSignIn(t);
    signIn('a2', terms);
    await push('services: {web: {image: v2, privileged: true}}', 1);
    assert.equal(image(), 'v1');
    assert.match(source().problem?.message ?? '', problem);
  }
});

test('only a current grant for the stack and its repository replaces the sign-in', async (t) => {
  const { cluster, asAnn, push, image } = await ofSignIn(t);
  await asAnn('oidc.logout');
  for (const [method, grant, pushed, running] of [
    ['grant.add', { stack, allows: ['build', 'follow=https://git.invalid/team/*'] }, 'v2', 'v1'],
    ['grant.add', { ...GRANT, stack: 'blog' }, 'v3', 'v1'],
    ['grant.add', GRANT, 'v4', 'v4'],
    ['grant.remove', GRANT, 'v5', 'v4'],
  ] as const) {
    await cluster.call(method, grant);
    await push(web(pushed), 1);
    assert.equal(image(), running);
  }
});

test('the grant names one repository or those below a path, and needs 0.4.0', async () => {
  const team = { kind: 'follow', value: 'https://git.invalid/team/*' } as const;
  const covered = ['team/a.git', 'teams/a', 'team/../ann/a', 'team/%2E./ann/a'].filter((path) =>
    covers(team, { kind: 'follow', value: `https://git.invalid/${path}` }),
  );
  assert.deepEqual(covered, ['team/a.git']);
  const cluster = new StackCluster(LEVEL_0_4);
  await cluster.call('grant.add', { stack, allows: ['follow=git@git.invalid:team/*', 'follow=*'] });
  for (const url of [
    'shop',
    'https://*.invalid/a',
    'https://git.invalid/a*',
    'https://a:hidden@git.invalid/a',
  ]) {
    await assert.rejects(cluster.call('grant.add', { stack, allows: [`follow=${url}`] }), {
      message: /^the URL of the grant(?!.*hidden)/,
    });
  }
  await assert.rejects(new StackCluster(LEVEL_0_3).call('grant.add', GRANT), /the grant follow/);
});

test("a granted project keeps a person's rights after they sign out, until an admin revokes them", async (t) => {
  const { cluster, asAnn, spec, push, image, source, alerts } = await ofSignIn(t);
  await cluster.call('grant.add', GRANT);
  const { warnings } = (await asAnn('source.follow', { stack, spec })).changes;
  await asAnn('oidc.logout');
  await cluster.skip(100);
  await push(web('v2'), 1);
  assert.deepEqual([image(), warnings], ['v2', []]);
  await push('services: {web: {image: v3, privileged: true}}', 1);
  assert.match(source().problem?.message ?? '', /grant add shop privileged/);
  const { certificatePem } = await createCertificateAuthority({ clusterId: 'c', nowMs: Date.now() });
  const object = { ...cluster.store.all('cluster')[0], rootCertificatePem: certificatePem };
  cluster.log.apply([{ kind: 'update', table: 'cluster', object, expect: object.meta.version }]);
  await cluster.call('identity.remove', { ref: 'ann' });
  for (const version of ['v4', 'v5', 'v6']) await push(web(version), 0.25);
  assert.deepEqual([image(), alerts.at(-1)], ['v2', 'poll-failed']);
  assert.match(
    source().problem?.message ?? '',
    /swarmd up --follow \S+ -f 'a b.yml' --resolve-image never --traefik-labels -p shop$/,
  );
});

test("the copy of a sign-in ends with the person's source", async (t) => {
  for (const method of ['source.remove', 'stack.remove', null] as const) {
    const { cluster, caller, asAnn, follow } = await ofSignIn(t);
    assert.equal(cluster.store.count('identity'), 2);
    await (method ? asAnn(method, { stack }) : follow({}, { values: { variables: { TOKEN: 'kept' } } }));
    assert.equal(cluster.store.count('identity'), 1);
    const readable = cluster.store.all('audit').map((record) => mayReadStored(caller, record));
    assert.deepEqual(new Set(readable), new Set([true]));
  }
});

test('a CI job is warned that its project stops with its token', async (t) => {
  const { cluster, warnings, push, image } = await ofSignIn(t, { trust: 'github' });
  assert.match(warnings.join(), /^following stops when your credentials expire/);
  await cluster.call('grant.add', GRANT);
  await cluster.skip(100);
  await push(web('v2'), 1);
  assert.equal(image(), 'v1');
});
