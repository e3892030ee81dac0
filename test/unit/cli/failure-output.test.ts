/** What a deployment prints about its files, and about a task that failed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitForStack } from '../../../src/cli/commands/stack/after-deploy.ts';
import { withAdviceFlags } from '../../../src/cli/output/advice.ts';
import { warningLines } from '../../../src/projects/warnings.ts';
import { withoutSecrets } from '../../../src/manager/api/streams/log-secrets.ts';
import type { Role } from '../../../src/model/access/caller.ts';
import type { ServiceLogsParams } from '../../../src/model/api.ts';
import { MASK } from '../../../src/model/access/masks.ts';
import type { LogRecord } from '../../../src/model/task-io.ts';
import { TestCli } from '../../support/cli.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { StackCluster, target } from '../../support/fixtures/stack-cluster.ts';
import { load } from '../../support/fixtures/stack-files.ts';

async function failedDeploy(
  atomic: boolean,
  log: () => readonly (string | Partial<LogRecord>)[],
  role: Role = 'deployer',
): Promise<string> {
  const cluster = new StackCluster();
  await cluster.elect();
  await cluster.call('secret.create', { spec: { name: 'key', labels: {}, data: btoa('opensesame\n') } });
  const text =
    'secrets: {key: {external: true}}\nservices: {w: {image: crash, secrets: [key], restart: "no", environment: {DB_PASSWORD: hunter22, URL: "pg://u:swordfish@h", HOST: postgres}}}';
  await cluster.apply(target(text), atomic ? { atomicTimeoutMs: 60_000 } : {});
  const clock = new ManualClock(cluster.log.nowMs);
  let printed = '';
  const cli = new TestCli().cliEnv((_, chunk) => {
    printed += chunk;
  });
  const serviceLogs = ({ ref, hideSecrets }: ServiceLogsParams) => {
    if (cluster.store.get('task', ref) === undefined) return [];
    const batches = log().map((line) => ({
      kind: 'lines',
      taskId: ref,
      records: [{ stream: 'stdout', ...(typeof line === 'string' ? { line } : line) }],
    }));
    return hideSecrets === true ? withoutSecrets(batches as never, cluster, { role }) : batches;
  };
  const waiting = waitForStack(
    {
      ...cli,
      clock,
      completeAdvice: (text) =>
        withAdviceFlags(text, { cluster: [], name: ['-p', 'shop'], files: [], group: [], profiles: [] }),
    },
    { call: cluster.call.bind(cluster), serviceLogs } as never,
    {
      stack: 'shop',
      services: ['shop_w'],
      changed: new Set(['shop_w']),
      before: new Map(),
      revision: 1,
    },
    { atomic, detach: false, timeoutMs: 60_000 } as never,
  );
  for (let step = 0; step < 10; step++) {
    await cluster.run(1);
    clock.advance(1_000);
  }
  assert.equal(await waiting, 1);
  return printed;
}

for (const atomic of [false, true])
  test(`the last lines are shown without secrets and escapes${atomic ? ', although a rollback removed the task' : ''}`, async () => {
    const log = [
      '\u001B[31mpostgres\u001B[0m refused hunter22',
      'swordfish, open\u001B[1msesame\b',
      'run "swarmd up"',
      'x'.repeat(500),
    ];
    const printed = await failedDeploy(atomic, () => log);
    assert.match(printed, /…\nnote: only recognized credentials are hidden/);
    assert.match(printed, /Error: .*\nLast output of shop_w \(task \w+\):\n/);
    assert.deepEqual(printed.match(/(?<=^ {2}\| ).*/gm), [
      `postgres refused ${MASK}`,
      `${MASK}, ${MASK}\\u0008`,
      'run "swarmd up"',
      `${'x'.repeat(400)}…`,
    ]);
  });

for (const secret of ['opensesame', 'swordfish'])
  test(`${secret} is hidden where records split it, and where it is cut`, async () => {
    const printed = await failedDeploy(false, () => [
      `${secret.slice(2)} began before the tail`,
      { line: `a ${secret.slice(0, 5)}`, partial: true },
      { line: 'between', stream: 'stderr' },
      `${secret.slice(5)} b`,
      { line: `${secret}\uFFFD`, bytes: btoa(`${secret}\xFF`) },
      `near "${secret.slice(0, 7)}..."`,
      'x'.repeat(394) + secret,
      { line: `killed at ${secret.slice(0, 7)}`, partial: true },
    ]);
    assert.deepEqual(printed.match(/(?<=^ {2}\| ).*/gm), [
      `${MASK} began before the tail`,
      'between',
      `a ${MASK} b`,
      `${MASK}\uFFFD`,
      `near "${MASK}..."`,
      `${'x'.repeat(394)}${MASK.slice(0, 6)}…`,
      `killed at ${MASK}`,
    ]);
  });

test('logs that cannot be read do not hide the failure', async () => {
  const printed = await failedDeploy(false, () => {
    throw new Error('not permitted');
  });
  assert.match(printed, /does not come up.*\nNo output of shop_w \(task \w+\): not permitted\n/);
});

test('no mask tells a viewer which word is a secret', async () => {
  assert.match(
    await failedDeploy(false, () => ['opensesame'], 'viewer'),
    /No output .* needs the role deployer/,
  );
});

test('warnings of one kind take one line, which names every subject', () => {
  const optional = (name: string): string => `depends_on: {${name}: {required: false}}`;
  const { warnings } = load(
    `services: {a: {image: a$X$Y, ${optional('cache')}}, b: {image: b$Z, ${optional('queue')}}}`,
  );
  assert.deepEqual(warningLines(warnings), [
    'compose.yml:1: services.a.image: the variable X is not set; using an empty string (also: Y, Z)',
    'compose.yml:1: services.a.depends_on: there is no service "cache", so nothing waits for it. (also: services.b.depends_on "queue")',
  ]);
});

test('up fails if a service dies while it waits for another', async () => {
  const cluster = new StackCluster();
  await cluster.apply(
    target(
      'services: {a: {image: a, restart: "no"}, b: {image: b, deploy: {update_config: {monitor: 12s}}}}',
    ),
  );
  const clock = new ManualClock(cluster.log.nowMs);
  const services = ['shop_a', 'shop_b'];
  const waiting = waitForStack(
    { ...new TestCli().cliEnv(() => {}), clock },
    { call: cluster.call.bind(cluster), serviceLogs: () => [] } as never,
    { stack: 'shop', services, changed: new Set(services), before: new Map(), revision: 1 },
    { retry: true, detach: false, timeoutMs: 60_000 } as never,
  );
  for (let second = 0; second < 20; second++) {
    cluster.crashes = ({ spec }) => second > 9 && spec.container.image === 'a';
    await cluster.run(1);
    clock.advance(1_000);
  }
  assert.equal(await waiting, 1);
});
