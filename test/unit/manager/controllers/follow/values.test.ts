/** The values of a followed project: how they are stored, and who may use them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { ok } from '../../../../../src/base/result.ts';
import { requireSameValues } from '../../../../../src/manager/controllers/follow/takeover.ts';
import { keptValues } from '../../../../../src/manager/controllers/follow/values.ts';
import { commit } from '../../../../../src/manager/calls/commit.ts';
import { putSource } from '../../../../../src/manager/records/stacks/attempts.ts';
import type { SourceSpec } from '../../../../../src/model/follow/source.ts';
import type { ValuesChange } from '../../../../../src/model/follow/values.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const [stack, ref] = ['shop', 'shop_git.values'];
const spec = { url: 'https://example.com/shop.git', project: {} } as SourceSpec;
const file = { data: 'AA==', mode: 0o600 };
const FIRST = { variables: { TOKEN: 'PLANTED' }, files: { 'a/key': file } };

async function aProject(level = LEVEL_0_4) {
  const cluster = new StackCluster(level);
  const { context, store } = cluster;
  Object.assign(context, { repositories: { head: async () => ok('f'.repeat(40)) } });
  const follow = (values: ValuesChange = {}) =>
    cluster.call('source.follow', { stack, spec, values, dryRun: false });
  await cluster.apply(target('services: {web: {image: v1}}'));
  await follow(FIRST);
  return {
    cluster,
    follow,
    set: (values: ValuesChange) => cluster.call('source.setValues', { stack, values }),
    kept: () => keptValues(store, stack),
    become: (role: string) =>
      Object.assign(context, {
        caller: { ...context.caller, role, stacks: role === 'admin' ? null : [stack] },
      }),
  };
}

test('values outlast a repeated follow, pruning, a rollback, unfollow and the stack', async () => {
  const { cluster, follow, kept } = await aProject();
  await follow();
  await cluster.apply({ ...target('services: {web: {image: v2}}'), prune: true });
  await cluster.rollBack(1);
  await cluster.call('source.remove', { stack });
  assert.deepEqual(kept(), FIRST);
  await cluster.apply(target('{services: {web: {image: v1, volumes: ["db:/d"]}}, volumes: {db: {}}}'));
  await cluster.call('stack.remove', { stack });
  await follow();
  await cluster.call('source.remove', { stack });
  assert.deepEqual([kept(), await cluster.call('stack.list', {})], [FIRST, []]);
  await cluster.call('secret.remove', { ref });
  assert.equal(cluster.store.count('secret'), 0);
});

test('another repository gets the values of a removed stack only if that is accepted', async () => {
  const { cluster, follow, kept } = await aProject();
  const followOther = (project: object, dryRun = false) =>
    cluster.call('source.follow', { stack, spec: { url: 'https://example.com/blog.git', project }, dryRun });
  await cluster.call('stack.remove', { stack });
  for (const dryRun of [false, true])
    await assert.rejects(followOther({}, dryRun), /values of another repository/);
  await followOther({ acceptChanges: true });
  await cluster.call('source.remove', { stack });
  await assert.rejects(follow({ variables: { TOKEN: 'other' } }), /values of another repository/);
  await followOther({});
  assert.deepEqual(kept(), FIRST);
});

test('another repository does not get the previous values either', async () => {
  const { cluster, follow, set, kept } = await aProject(LEVEL_0_5);
  await set({ variables: { TOKEN: null }, files: { 'a/key': null } });
  await cluster.call('stack.remove', { stack });
  const other = { stack, spec: { ...spec, url: 'https://example.com/blog.git' }, dryRun: false };
  for (const values of [{}, { previous: true }] as const)
    await assert.rejects(cluster.call('source.follow', { ...other, values }), /values of another repository/);
  await follow({ previous: true });
  assert.deepEqual(kept(), FIRST);
});

test('a removed value leaves the secret at the next removal', async () => {
  const { cluster, set } = await aProject(LEVEL_0_5);
  const stored = (): string => atob(cluster.store.byName('secret', ref)?.spec.data ?? assert.fail());
  await set({ variables: { TOKEN: null } });
  await set({ variables: { UNUSED: '1' } });
  assert.match(stored(), /PLANTED/);
  await set({ variables: { UNUSED: null } });
  assert.doesNotMatch(stored(), /PLANTED/);
});

test('a change touches only the values that it names, and an invalid one none', async () => {
  const { set, kept } = await aProject();
  for (const path of ['../x', '/x', 'a//b', 'b/', ''])
    await assert.rejects(set({ files: { [path]: file } }), /invalid path/);
  await assert.rejects(set({ files: { a: file, 'a-b': file } }), /a cannot be both a file and a directory/);
  await assert.rejects(set({ variables: { 'A\nB': '' } }), /invalid name/);
  await assert.rejects(set({ variables: { A: 'x'.repeat(400_000) } }), /300 KiB/);
  assert.deepEqual(kept(), FIRST);
  assert.deepEqual(await set({ variables: { TOKEN: null, B: '' } }), { variables: ['B'], files: ['a/key'] });
});

test('the secret cannot be mounted, relabelled, removed or sent to a git server', async () => {
  const { cluster } = await aProject();
  const mounting = `{services: {web: {image: v1, secrets: [${ref}]}}, secrets: {${ref}: {external: true}}}`;
  await assert.rejects(cluster.apply(target(mounting)), /cannot use secret/);
  const { version } = (await cluster.call('secret.inspect', { ref })).meta;
  await assert.rejects(
    cluster.call('secret.update', { ref, version, data: null, labels: {} }),
    /has the values/,
  );
  await assert.rejects(cluster.call('secret.remove', { ref }), /has the values/);
  await assert.rejects(
    cluster.call('source.name', { spec: { ...spec, credentials: ref } }),
    /must hold one line/,
  );
});

test("values do not pass between an admin's source and a deployer's", async () => {
  const { cluster, follow, set, kept, become } = await aProject();
  const own = cluster.store.byName('secret', ref)?.spec ?? assert.fail();
  become('deployer');
  await assert.rejects(set(FIRST), /only an admin/);
  await cluster.call('source.remove', { stack });
  await assert.rejects(
    cluster.call('secret.create', { spec: { ...own, name: 'shop_other' } }),
    /only an admin/,
  );
  await assert.rejects(follow(), /source of an admin, which your source cannot use: TOKEN, a\/key;/);
  await follow({ variables: { TOKEN: 'own' }, files: { 'a/key': null } });
  await set({ variables: { B: '1' } });
  assert.deepEqual(kept(), { variables: { TOKEN: 'own', B: '1' }, files: {} });
  become('admin');
  await assert.rejects(follow(), /source of a non-admin/);
});

test('a first commit may add settings to running services, but changes none unasked', async () => {
  const text = `
services:
  db: {image: "db:\${V:-1}", command: "run \${C}", environment: [P, NEW], secrets: [s], volumes: ["\${D}/db:/db"]}
secrets: {s: {environment: S}}`;
  const env = { V: '2', C: 'c', P: 'p', S: 's', D: '/srv' };
  const cluster = new StackCluster(LEVEL_0_4);
  await cluster.apply(target(text, env));
  const check = (given: Record<string, string>, project = {}): Promise<void> =>
    requireSameValues(
      cluster.store,
      { id: stack, spec: { ...spec, project } as SourceSpec },
      target(text, given),
    );
  await check({ ...env, NEW: '1' });
  await assert.rejects(
    check({ S: 'other' }),
    /shop_db: variable P, command, image, bind at \/db, secret s\n/,
  );
  await check({ S: 'other' }, { acceptChanges: true });
});

test('a first commit keeps the binds, ports, routes and storage of an override file', async () => {
  const textOf = (keys: string, options = ''): string =>
    `{services: {db: {image: db, ${keys}}}, volumes: {db: {${options}}}}`;
  const nfs = 'driver_opts: {type: nfs, device: ":/d", o: addr=nas}';
  for (const [running, committed, change] of [
    [textOf('volumes: ["/mnt/pg:/d"]'), textOf('volumes: ["db:/d"]'), 'bind at /d'],
    [textOf('volumes: ["db:/d"]', nfs), textOf('volumes: ["db:/d"]'), 'volume at /d'],
    [textOf('ports: ["127.0.0.1:5432:5432"]'), textOf('ports: ["5432:5432"]'), 'ports'],
    [textOf(''), textOf('ports: ["5432:5432"]'), 'ports'],
    [
      textOf('x-routes: ["http://a.test=80,allow=10.0.0.0/8"]'),
      textOf('x-routes: ["http://a.test=80"]'),
      'route http://a.test/',
    ],
  ]) {
    const cluster = new StackCluster(LEVEL_0_4);
    await cluster.apply(target(running));
    const check = (text: string) => requireSameValues(cluster.store, { id: stack, spec }, target(text));
    await check(running);
    await assert.rejects(check(committed), new RegExp(`shop_db: ${change}\n`));
  }
});

test('a source that would ignore the values is refused', async () => {
  const { cluster } = await aProject();
  await assert.rejects(
    cluster.call('source.follow', { stack, spec: { url: spec.url }, dryRun: false }),
    /keeps values.*swarmd stack unfollow shop && swarmd secret rm shop_git.values/,
  );
});

test('a change is refused after a rollback by hand, but not after an automatic one', async () => {
  const { cluster, set, kept } = await aProject();
  await cluster.apply(target('services: {web: {image: v2}}'));
  await cluster.rollBack(1);
  const { context, store } = cluster;
  const source = store.get('source', stack) ?? assert.fail();
  const applied = { ...source.applied, id: 'f'.repeat(40) };
  const put = (more: object) =>
    commit(context, [putSource(store, { ...source, applied, ...more })], new AbortController().signal);
  const values = { variables: { TOKEN: 'new' } };
  for (const more of [{}, { problem: { reason: 'FetchFailed', message: '', commit: '' } }]) {
    await put(more);
    await assert.rejects(set(values), { details: { reason: 'undone' } });
  }
  assert.deepEqual(kept(), FIRST);
  await cluster.call('source.setValues', { stack, values, redeploy: true });
  await put({ failure: { reason: 'RolloutFailed', message: '', commit: applied.id } });
  await set({ variables: { FIX: '1' } });
  assert.deepEqual(kept().variables, { TOKEN: 'new', FIX: '1' });
});

test('the last replacement can be undone, also after an addition, and so can the undoing', async () => {
  const { set, kept } = await aProject(LEVEL_0_5);
  await assert.rejects(set({ previous: true }), /keeps no previous values/);
  await set({ variables: { TOKEN: 'staging', DEBUG: '1' }, files: { 'a/key': null } });
  await set({ variables: { LATER: '1' } });
  const replaced = kept();
  await set({ previous: true });
  assert.deepEqual(kept(), { ...FIRST, variables: { ...FIRST.variables, LATER: '1' } });
  await set({ previous: true });
  assert.deepEqual(kept(), replaced);
  await assert.rejects((await aProject()).set({ previous: true }), /feature level/);
});

test("a deployer can neither test nor bring back an admin's values", async () => {
  const { cluster, set, follow, become } = await aProject(LEVEL_0_5);
  await set({ variables: { TOKEN: 'second' } });
  const replacedBy = async (TOKEN: string) =>
    (await cluster.call('source.values', { stack, values: { variables: { TOKEN } } })).comparison?.replaced;
  assert.deepEqual([await replacedBy('second'), await replacedBy('wrong')], [[], ['TOKEN']]);
  become('deployer');
  assert.deepEqual(await replacedBy('second'), await replacedBy('wrong'));
  await assert.rejects(follow({ ...FIRST, previous: true }), /keeps no previous values/);
  await follow({ ...FIRST, variables: { TOKEN: 'own' } });
  await assert.rejects(set({ previous: true }), /keeps no previous values/);
});

test('previous values that do not fit are announced, and do not stop the change', async () => {
  const { cluster, set, kept } = await aProject(LEVEL_0_5);
  const large = (letter: string): ValuesChange => ({ variables: { TOKEN: letter.repeat(290 * 1024) } });
  await set(large('a'));
  const { comparison } = await cluster.call('source.values', { stack, values: large('b') });
  assert.equal(comparison?.isRestorable, false);
  await set(large('b'));
  assert.equal(kept().variables['TOKEN']?.[0], 'b');
  await assert.rejects(set({ previous: true }), /keeps no previous values/);
});

test('a named file stays named with a new content, and needs feature level 10', async () => {
  const named = { files: { 'a/key': { ...file, isNamed: true } } };
  await assert.rejects((await aProject()).set(named), /feature level 10/);
  const { set, kept } = await aProject(LEVEL_0_5);
  await set(named);
  await set({ files: { 'a/key': { ...file, data: 'AQ==' }, b: file } });
  assert.deepEqual(kept().files, { 'a/key': { ...file, data: 'AQ==', isNamed: true }, b: file });
});

test("a deployer's job gets none of an admin's values, and no job runs without a known commit", async () => {
  const { cluster, become } = await aProject(LEVEL_0_5);
  const job = () => cluster.call('source.job', { stack, service: 'tool' });
  await assert.rejects(job(), /runs no commit that it still knows/);
  become('deployer');
  await assert.rejects(job(), { code: 'PERMISSION_DENIED' });
});
