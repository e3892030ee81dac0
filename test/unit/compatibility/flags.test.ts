/** Each flag of feature level 6 sets its field, shows in `inspect --pretty`, and can be undone. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { WORKLOADS_LEVEL } from '../../../src/base/feature-level.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import { features } from '../../../src/manager/state/features.ts';
import { ManagedCli } from '../../support/fixtures/managed-cli.ts';

/** The flags of `create`, what is shown, and the flags of `update` that undo them. */
type Case = readonly [create: string, shown: RegExp, undo: string];

const VOLUME = 'type=volume,source=data,target=/d';
const cases: readonly Case[] = [
  ['--domainname a.test', /Domain name: a\.test/, '--domainname='],
  ['--expand-variables', /Expand variables: true/, '--expand-variables=false'],
  ['--discovery-variables', /Discovery variables: true/, '--discovery-variables=false'],
  ['--env-secret A=key', /Secrets: key \(as variable A\)/, '--env-secret-rm A'],
  ['--env-config A=site', /Configs: site \(as variable A\)/, '--env-config-rm A'],
  ['--env A={{.Task.Ordinal}}', /A={{\.Task\.Ordinal}}/, '--env-rm A'],
  ['--env A={{.Task.Address}}', /A={{\.Task\.Address}}/, '--env-rm A'],
  ['--secret source=key,directory=/k', /Secrets: key \(in \/k\)/, '--secret-rm key'],
  ['--config source=site,directory=/s', /Configs: site \(in \/s\)/, '--config-rm site'],
  ['--post-start exec:true', /Post-start hook: exec:true/, '--post-start off'],
  ['--pre-stop sleep:5s', /Pre-stop hook: sleep:5s/, '--pre-stop off'],
  ['--liveness-probe grpc:90/shop', /Liveness probe: grpc:90\/shop/, '--liveness-probe off'],
  [`--mount ${VOLUME},volume-scope=task,volume-memory=4m`, /task volume, 4 ?MiB of memory/, '--mount-rm /d'],
  [
    `--mount ${VOLUME},volume-uid=1,volume-gid=2,volume-mode=2775`,
    /uid 1, gid 2, mode 02775/,
    '--mount-rm /d',
  ],
  [`--mount ${VOLUME},volume-subpath={{.Task.Slot}}`, /subpath {{\.Task\.Slot}}/, '--mount-rm /d'],
  [
    `--mount ${VOLUME},volume-scope=task --artifacts-dir /d --artifact source=/a,executable=true`,
    /Artifacts: \/a\nArtifacts directory: \/d/,
    '--mount-rm /d --artifacts-dir= --artifact-rm /a',
  ],
  ['--network host --network name=n,names-only=true', /n \(names only\)/, '--network-rm host --network-rm n'],
  ['--publish target=80,mode=host,dynamic=true', /80\/tcp \(host, dynamic\)/, '--publish-rm 80'],
  ['--expose pg=5432,ingress', /Exposed ports: pg=5432,ingress/, '--expose-rm pg'],
  ['--route http://a.test/x=80,exact', /Route: .*exact/, '--route-rm a.test/x'],
  ['--route http://*=80', /Route: http:\/\/\*/, '--route-rm *'],
  ['--network n --allow-from web,port=80', /Allow from: web,port=80/, '--network-rm n --allow-from any'],
  [
    '--network n --allow-to none --network-policy-optional',
    /Allow to: none\nNetwork policy: optional/,
    '--network-rm n --allow-to any',
  ],
  ['--identity parallel,partition=1', /Identity: parallel start, .* partition 1/, '--identity off'],
  [
    '--disruption-budget min-available=50%,group=g',
    /at least 50% available in group g/,
    '--disruption-budget off',
  ],
  ['--restart-backoff factor=3', /Restart backoff: factor 3/, '--restart-backoff off'],
  ['--update-max-surge 25%', /Update config: at most 25% extra/, '--update-max-surge off'],
  ['--update-max-unavailable 2', /Update config: .* 2 unavailable/, '--update-max-unavailable off'],
  ['--rollback-max-surge 2', /Rollback config: at most 2 extra/, '--rollback-max-surge off'],
  ['--rollback-max-unavailable 2', /Rollback config: .* 2 unavailable/, '--rollback-max-unavailable off'],
  ['--any-of node.id==a', /Any of: \(node\.id==a\)/, '--any-of-rm node.id==a'],
  ['--toleration role=edge', /Tolerations: role=edge/, '--toleration-rm role=edge'],
  ['--spread-limit key=node.labels.z', /Spread limits: node\.labels\.z/, '--spread-limit-rm node.labels.z'],
  ['--replica-limit key=node.labels.z,max=2', /Replica limits: 2 per/, '--replica-limit-rm node.labels.z'],
];

/** The flags that `update` has with `-add`. */
const LISTS =
  /--(?:env(?:-secret|-config)?|secret|config|mount|artifact|network|publish|expose|route|any-of|toleration|\w+-limit)(?= )/g;

async function setUp(t: TestContext) {
  const cli = await ManagedCli.start(t);
  const run = async (words: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await cli.run(...words.split(' '));
    assert.equal(exitCode, 0, `${words}: ${stderr}`);
    return stdout.replace(/[ \t]+/g, ' ').replace(/^ /gm, '');
  };
  return { cli, run, store: cli.node.log.store };
}

const needsLevel = (action: Action): boolean =>
  features.some((feature) => feature.level === WORKLOADS_LEVEL && feature.isUsedBy(action));

test('flags of services', async (t) => {
  const { cli, run, store } = await setUp(t);
  cli.stdin = 'x';
  for (const words of ['network create n', 'secret create key -', 'config create site -']) await run(words);
  const service = (name: string) => store.byName('service', name) ?? assert.fail();
  const isNewer = (name: string) => needsLevel({ kind: 'create', table: 'service', object: service(name) });
  const create = 'service create -d --no-resolve-image --replicas 0 --name';
  await run(`${create} web app`);
  const plain = service('web').spec;
  assert.equal(isNewer('web'), false);
  for (const [flags, shown, undo] of cases) {
    await t.test(flags, async () => {
      await run(`${create} new ${flags} app`);
      const created = service('new').spec;
      await run('service rm new');
      await run(`service update -d ${flags.replace(LISTS, '$&-add')} web`);
      const [updated, needed, pretty] = [
        service('web').spec,
        isNewer('web'),
        await run('service inspect --pretty web'),
      ];
      await run('service update -d --label-rm other web');
      const untouched = service('web').spec;
      await run(`service update -d ${undo} web`);
      assert.deepEqual(updated, { ...created, name: 'web' });
      assert.deepEqual(untouched, updated);
      assert.ok(needed);
      assert.match(pretty, shown);
      assert.deepEqual(service('web').spec, plain);
    });
  }
});

test('flags of nodes and networks', async (t) => {
  const { cli, run, store } = await setUp(t);
  const { nodeId } = cli.node;
  const node = () => store.get('node', nodeId) ?? assert.fail();
  const plain = node().spec;
  for (const [flags, shown, undo] of [
    ['--taint-add a=b:no-execute', /Taints: a=b:no-execute/, '--taint-rm a'],
    ['--availability drain --force --wait', /Availability: drain \(forced\)/, '--availability active'],
  ] as const) {
    await run(`node update ${flags} ${nodeId}`);
    assert.ok(needsLevel({ kind: 'create', table: 'node', object: node() }));
    assert.match(await run(`node inspect --pretty ${nodeId}`), shown);
    await run(`node update ${undo} ${nodeId}`);
    assert.deepEqual(node().spec, plain);
  }
  await run('network create --subnet-size 20 big');
  assert.match(await run('network inspect big'), /"subnet": "[\d.]+\/20"/);
  assert.ok(
    needsLevel({ kind: 'create', table: 'network', object: store.byName('network', 'big') ?? assert.fail() }),
  );
});
