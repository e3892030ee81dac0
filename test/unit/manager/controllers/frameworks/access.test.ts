/** Roles, confinement, grants, quotas and the audit log, for frameworks and their launches. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Caller } from '../../../../../src/model/access/caller.ts';
import { aLaunch, bedOf } from '../../../../support/frameworks.ts';

const ann: Caller = { name: 'ann', via: 'token', from: '', role: 'deployer', stacks: ['f*'] };
const denied = { code: 'PERMISSION_DENIED' };

it('only the owner or an operator acts for a framework', async (t) => {
  const bed = bedOf(t);
  const f = await bed.subscribe({ name: 'f' }, ann);
  const strangers: readonly Caller[] = [
    { ...ann, name: 'bob', stacks: null },
    { ...ann, via: 'oidc' },
    { ...ann, role: 'viewer' },
    { ...ann, stacks: ['g'] },
  ];
  for (const caller of strangers) {
    await assert.rejects(bed.subscribe({ name: 'f' }, caller), denied);
    await assert.rejects(bed.call('framework.teardown', f.ref, caller), denied);
    await assert.rejects(bed.call('framework.remove', { ref: 'f' }, caller));
  }
  await assert.rejects(bed.call('framework.set-weight', { role: '*', weight: 2 }, ann), denied);
  assert.equal(f.ended, null);
  await bed.call('framework.remove', { ref: 'f' }, { ...ann, name: 'bob', role: 'operator', stacks: null });
  assert.equal(bed.store.count('framework'), 0);
});

it("a scoped caller neither sees nor creates a neighbour's framework", async (t) => {
  const bed = bedOf(t);
  await bed.subscribe({ name: 'g', roles: ['batch'] });
  await assert.rejects(bed.subscribe({ name: 'h' }, ann), denied);
  await assert.rejects(bed.call('framework.inspect', { ref: 'g' }, ann), {
    message: 'framework g not found',
  });
  assert.deepEqual(
    [await bed.call('framework.list', {}, ann), await bed.call('framework.roles', {}, ann)],
    [[], []],
  );
});

it('a role other than * needs a grant', async (t) => {
  const bed = bedOf(t);
  const params = { name: 'f', roles: ['batch'] };
  await assert.rejects(bed.subscribe(params, ann), /framework-role=batch/);
  await bed.call('grant.add', { stack: 'f', allows: ['framework-role=batch'] });
  const f = await bed.subscribe(params, ann);
  assert.deepEqual(
    [...f.offers.values()].map(({ role }) => role),
    ['batch'],
  );
});

it("a launch is admitted with its caller's rights, and a refusal spares the others", async (t) => {
  const bed = bedOf(t);
  const f = await bed.subscribe({ name: 'f' }, ann);
  const { id } = await bed.call('secret.create', { spec: { name: 'theirs', data: 'eA==' } });
  await f.accept([
    aLaunch('bind', 1, {
      container: { image: 'alpine', mounts: [{ type: 'bind', source: '/etc', target: '/x' }] },
    }),
    aLaunch('secret', 1, {
      container: { image: 'alpine', secrets: [{ id, name: 'theirs', file: { name: 'x' } }] },
    }),
    { ...aLaunch('ok'), labels: { 'com.docker.stack.namespace': 'other' } },
  ]);
  assert.deepEqual((await f.drain()).sort(), ['bind error refused', 'ok starting', 'secret error refused']);
  assert.deepEqual(
    (await bed.call('service.list', { stack: 'f' }, ann)).map(({ spec }) => spec.name),
    ['f_ok'],
  );
  await f.call('kill', { name: 'ok' });
  await f.call('teardown');
  const { records } = await bed.call('audit.list', {});
  assert.deepEqual(
    records
      .filter(({ caller }) => caller.name === 'ann')
      .map(({ operation }) => operation)
      .sort(),
    ['framework.accept', 'framework.kill', 'framework.subscribe', 'framework.teardown'],
  );
});

it('a quota counts a task until it ends', async (t) => {
  const bed = bedOf(t);
  await bed.call('quota.set', { pattern: 'f', tasks: 1 });
  const f = await bed.subscribe();
  await f.accept([aLaunch('a'), aLaunch('b')]);
  assert.match(f.take().find(({ name }) => name === 'b')?.message ?? '', /quota f exceeded for tasks/);
  await bed.report('f_a', 'complete');
  await f.accept([aLaunch('b')]);
  assert.deepEqual(await f.drain(), ['b starting']);
});

it('a framework over its quota does not get the same resources straight back', async (t) => {
  const bed = bedOf(t);
  await bed.call('quota.set', { pattern: 'f', tasks: 0 });
  const [f, g] = [await bed.subscribe(), await bed.subscribe({ name: 'g' })];
  await f.accept([aLaunch('a')]);
  await g.call('decline', { offerIds: [...g.offers.keys()] });
  assert.deepEqual([await f.drain(), f.offeredCpus, g.offeredCpus], [['a error refused'], 0, 4]);
});

it("the audit log has weights and removals, and none of a launch's secrets", async (t) => {
  const bed = bedOf(t);
  const f = await bed.subscribe();
  const registryAuth = Buffer.from('{"username":"u","password":"PLANTED"}').toString('base64url');
  await f.accept([
    { ...aLaunch('a', 1, { container: { image: 'alpine', env: ['A=PLANTED'] } }), registryAuth },
  ]);
  assert.deepEqual([await f.drain(), bed.store.count('credential')], [['a starting'], 1]);
  await bed.call('framework.set-weight', { role: '*', weight: 2 });
  await bed.call('framework.remove', { ref: 'f' });
  const { records } = await bed.call('audit.list', {});
  assert.deepEqual(
    records.map(({ operation }) => operation),
    ['framework.subscribe', 'framework.accept', 'framework.set-weight', 'framework.remove'],
  );
  for (const secret of ['PLANTED', registryAuth]) assert.ok(!JSON.stringify(records).includes(secret));
});
