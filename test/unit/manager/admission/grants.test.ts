/** The syntax of grants, what each covers, and the methods that manage them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serviceAccess } from '../../../../src/manager/admission/host-access.ts';
import { covers, type Grant, GRANTS_MAX, grantText, parseGrant } from '../../../../src/model/access/grant.ts';
import { StackCluster } from '../../../support/fixtures/stack-cluster.ts';
import { TeamCluster } from '../../../support/fixtures/team-cluster.ts';
import { aSpec, DEPLOYER, OPERATOR } from '../../../support/fixtures/ways-out.ts';

function grant(text: string): Grant {
  const parsed = parseGrant(text);
  return parsed.ok ? parsed.value : assert.fail(parsed.reason);
}

test('a grant has one spelling', () => {
  const texts = ['capability=cap_net_admin', 'bind=/srv//shop/:ro', 'bind=/', 'device=/dev/dri/*'];
  assert.deepEqual(texts.map(grant).map(grantText), [
    'capability=NET_ADMIN',
    'bind=/srv/shop:ro',
    'bind=/',
    'device=/dev/dri/*',
  ]);
});

test('invalid grants are refused', () => {
  const texts =
    '= toString bind bind= bind=srv bind=/srv/../etc bind=/s*v bind=* privileged=yes port=0 port=65536 subnet=10.0.0.0 address=x host-namespace=uts name=a\nb';
  for (const text of texts.split(' ')) assert.equal(parseGrant(text).ok, false, text);
  assert.deepEqual(parseGrant('priviledged'), {
    ok: false,
    reason: "unknown kind of grant 'priviledged'; did you mean privileged?",
  });
});

test('what a grant covers', () => {
  const rows: readonly (readonly [string, string, boolean])[] = [
    ['bind=/srv/shop', 'bind=/srv/shop:ro', true],
    ['bind=/srv/shop', 'bind=/srv/shop/link', false],
    ['bind=/srv/shop', 'bind=/srv/shop/*', false],
    ['bind=/srv/shop:ro', 'bind=/srv/shop', false],
    ['bind=/srv/shop/*', 'bind=/srv/shop', true],
    ['bind=/srv/shop/*', 'bind=/srv/shop/a/b', true],
    ['bind=/srv/shop/*', 'bind=/srv/shopping', false],
    ['bind=/srv/shop/*', 'bind=/srv/*', false],
    ['bind=/*', 'bind=/', true],
    ['bind=/dev/fuse', 'device=/dev/fuse', false],
    ['capability=NET_ADMIN', 'capability=ALL', false],
    ['capability=*', 'capability=ALL', true],
    ['volume=data-*', 'volume=data-*', true],
    ['volume=data-1', 'volume=data-*', false],
    ['subnet=172.28.0.0/16', 'subnet=172.28.5.0/24', true],
    ['subnet=172.16.0.0/16', 'subnet=172.16.0.0/12', false],
  ];
  for (const [given, needed, expected] of rows)
    assert.equal(covers(grant(given), grant(needed)), expected, `${given} ${needed}`);
});

test('a field that this version does not know is denied', () => {
  const spec = aSpec();
  const needs = serviceAccess({ ...spec, task: { ...spec.task, ...{ userns: 'host' } } }, () => false);
  assert.deepEqual(
    needs.map(({ setting, grant: needed }) => [setting, needed]),
    [['task.userns', null]],
  );
});

test('only an admin changes grants, and a deployer lists those of its stacks', async () => {
  const cluster = new TeamCluster();
  for (const stack of ['shop', 'blog', 's*'])
    await cluster.call('grant.add', { stack, allows: ['gpu', 'gpu'] });
  for (const caller of [DEPLOYER, OPERATOR])
    for (const method of ['grant.add', 'grant.remove'] as const)
      await cluster.denies(
        () => cluster.as(caller, method, { stack: 'shop', allows: ['gpu'] }),
        /needs the role admin/,
      );
  const listed = await cluster.as(DEPLOYER, 'grant.list', {});
  assert.deepEqual(listed, [cluster.store.get('grant', 'shop'), cluster.store.get('grant', 's*')]);
  assert.deepEqual(await cluster.call('grant.remove', { stack: 'shop', allows: [] }), {
    allows: [],
    warnings: [],
  });
  assert.equal(cluster.store.get('grant', 'shop'), undefined);
  const keyed = { stack: 'blog', allows: ['gpu'], once: 'k'.repeat(16) };
  await cluster.call('grant.remove', keyed);
  assert.equal(await cluster.call('grant.remove', keyed), null);
});

test('bad requests change nothing', async () => {
  const cluster = new TeamCluster();
  await cluster.grant('gpu');
  const many = Array.from({ length: GRANTS_MAX }, (_, index) => `name=n${index}`);
  await assert.rejects(cluster.grant(...many), { code: 'RESOURCE_EXHAUSTED' });
  await assert.rejects(cluster.grant('process', 'root'), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(cluster.call('grant.add', { stack: 'a b', allows: ['gpu'] }), {
    code: 'INVALID_ARGUMENT',
  });
  await assert.rejects(cluster.call('grant.remove', { stack: 'shop', allows: ['gpu', 'process'] }), {
    code: 'NOT_FOUND',
  });
  assert.deepEqual(
    cluster.store.all('grant').map(({ allows }) => allows),
    [['gpu']],
  );
});

test('a writable tree comes with a warning about symbolic links', async () => {
  const { warnings } = await new TeamCluster().call('grant.add', {
    stack: 'shop',
    allows: ['bind=/a/*', 'bind=/b/*:ro', 'bind=/c'],
  });
  assert.equal(warnings.length, 1);
  assert.match(warnings[0] ?? '', /^bind=\/a\/\* reaches the whole node/);
});

test('below the feature level no origin of a volume is recorded', async () => {
  const cluster = new StackCluster(3);
  await cluster.call('service.create', {
    spec: aSpec({}, {}, { mounts: [{ type: 'volume', source: 'shop_db_data', target: '/data' }] }),
  });
  await cluster.run(1);
  assert.equal(cluster.store.count('volumeOrigin'), 0);
});
