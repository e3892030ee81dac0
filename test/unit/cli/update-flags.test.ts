/** No flag of `service update` is ignored in silence, and what the flags store survives an export. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { idsOf } from '../../../src/cli/connection/lookup.ts';
import { serviceSpecSchema } from '../../../src/model/validation/service-schema.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { planServices } from '../../../src/stacks/plan/diff.ts';
import { TestCli } from '../../support/cli.ts';
import { load } from '../../support/fixtures/stack-files.ts';

async function deployed() {
  const cli = new TestCli();
  const run = (line: string) => cli.run(...line.split(/\s+/));
  cli.stdin = 'services: {web: {image: nginx, ports: ["9000:90"], environment: [Z=1]}}';
  for (const line of [
    'secret create s1',
    'secret create s2',
    'config create c1',
    'network create n1',
    'stack deploy -d -c - stack',
  ])
    assert.equal((await run(line)).exitCode, 0, line);
  return {
    run,
    sent: () => cli.api.service('stack_web').spec,
    update: (flags: string) => run(`service update -d ${flags} stack_web`),
    shown: async () => (await run('service inspect --pretty stack_web')).stdout,
    planned(text: string) {
      const { services, networks, secrets, configs } = cli.api;
      return planServices(toDefinition(load(text)), services, idsOf(networks, secrets, configs)).changes[0]
        ?.kind;
    },
  };
}

test('an -rm flag takes the value of its -add flag, and warns if nothing matches', async () => {
  const { update, shown, run } = await deployed();
  const before = await shown();
  const cases = `mount type=volume,src=vv,dst=/v; secret source=s1,target=two; config source=c1,mode=0400;
    network name=n1,alias=al; generic-resource gpu=1; ulimit nofile=10:20; sysctl net.core.somaxconn=5; env A=1;
    publish target=80,mode=host; publish 127.0.0.1:81:80; label a=b; env-secret P=s1; host a=10.0.0.1; group 7;
    dns-search a.b; constraint node.role==worker; placement-pref spread=node.labels.a; anti-affinity label=a; toleration a`;
  for (const [name, value] of cases.split(/;\s+/).map((one) => one.split(' '))) {
    assert.equal((await update(`--${name}-add ${value}`)).exitCode, 0, name);
    assert.equal((await update(`--${name}-rm ${value}`)).stderr, '');
    assert.equal(await shown(), before);
    const { exitCode, stderr } = await update(`--${name}-rm ${value}`);
    assert.deepEqual([exitCode, stderr], [0, `warning: --${name}-rm: nothing matches "${value}"\n`]);
  }
  assert.equal((await run('stack export stack')).stderr, '');
});

test('flags that change nothing leave the spec as it is, so no task is replaced', async () => {
  const { update, sent } = await deployed();
  const before = sent();
  const flags =
    '--dns-rm 10.0.0.1 --group-rm 4 --host-rm a --sysctl-rm a --ulimit-rm a --read-only=false --limit-cpu 0';
  assert.equal((await update(flags)).exitCode, 0);
  assert.deepEqual(sent(), before);
});

test('the long syntax removes only what it describes', async () => {
  const { update, shown } = await deployed();
  await update('--secret-add s1 --secret-add source=s1,target=two --mount-add src=vv,dst=/v');
  const { stderr } = await update(
    '--secret-rm source=s1,target=two --mount-rm src=other,dst=/v --mount-rm type=volume --publish-rm published=1,target=90',
  );
  assert.equal(stderr.match(/nothing matches/g)?.length, 3);
  assert.match(await shown(), /Mounts: +volume vv:\/v\nSecrets: +s1\n/);
});

test('--rollback names the flags that it ignores', async () => {
  const { update } = await deployed();
  await update('--env-add A=1');
  const { exitCode, stderr } = await update('--rollback -q --env-add A=2');
  assert.deepEqual([exitCode, stderr], [0, 'warning: --env-add is ignored with --rollback\n']);
});

test('numbers in options keep their released exit codes', async () => {
  const { update, sent } = await deployed();
  for (const flags of [
    '--autoscale max=1000000',
    '--autoscale max=2,rps=10000000',
    '--rebalance margin=1000000',
    '--rebalance margin=1',
    '--restart-backoff factor=10000',
  ])
    assert.equal((await update(flags)).exitCode, 125, flags);
  // The manager refuses the last two, which exits with 1.
  for (const count of [1, 0, 1.5]) {
    await update(`--route-add http://a.test=90 --update-canary 1 --canary-analysis min-requests=${count}`);
    assert.equal(sent().canary?.analysis?.requestsMin, count);
    assert.equal(serviceSpecSchema.safeParse(sent()).success, count === 1);
  }
});

test('--log-opt names the options that it drops', async () => {
  const { update } = await deployed();
  await update('--log-opt max-size=1m --log-opt max-file=3');
  assert.equal(
    (await update('--log-opt max-file=2')).stderr,
    'warning: --log-opt replaces all options, and removes max-size\n',
  );
});

test('deploying an export changes nothing after flags, unless an order has a meaning', async () => {
  const { update, run, planned } = await deployed();
  const flags = `--cap-drop ALL --network-add n1 --publish-add 80:80 --args= --secret-add s2 --env-secret-add P=s1
    --env-add A=1 --limit-pids -1`;
  assert.equal((await update(flags)).exitCode, 0);
  const { stdout, stderr } = await run('stack export stack');
  assert.equal(stderr, '');
  assert.equal(planned(stdout), 'unchanged');
  assert.equal(planned(stdout.replace('ALL', 'CHOWN')), 'update');
  await update('--expand-variables --secret-rm s2');
  const expanding = (await run('stack export stack')).stdout;
  assert.equal(planned(expanding), 'unchanged');
  assert.equal(planned(expanding.replace(/( +- Z=.*\n)( +- A=.*\n)/, '$2$1')), 'update');
});
