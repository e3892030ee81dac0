/** The line that `status` and the dashboard quote hides what `up` hides. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lastOutputOf } from '../../../src/problems/report/last-output.ts';
import { withoutSecrets } from '../../../src/manager/api/streams/log-secrets.ts';
import { maskTaskSpec } from '../../../src/model/access/masks.ts';
import { StackCluster, target } from '../../support/fixtures/stack-cluster.ts';

const SECRET = 'secrets: [key]';
const VARIABLES = 'environment: {DB_PASSWORD: hunter22, URL: "pg://u:swordfish@h"}';

async function quoted(settings, line, { role = 'admin', events = [], isSecretGone = false } = {}) {
  const cluster = new StackCluster();
  await cluster.elect();
  await cluster.call('secret.create', { spec: { name: 'key', labels: {}, data: btoa('opensesame\n') } });
  await cluster.apply(target(`secrets: {key: {external: true}}\nservices: {w: {image: app, ${settings}}}`));
  await cluster.run(1);
  const [task] = cluster.store.all('task');
  const shown = role === 'viewer' ? { ...task, spec: maskTaskSpec(task.spec) } : task;
  const state = isSecretGone ? { store: { get: (kind) => (kind === 'task' ? task : undefined) } } : cluster;
  const batches = [{ kind: 'lines', taskId: task.id, records: [{ stream: 'stderr', line }] }];
  const api = {
    call: async (method) => (method === 'task.inspect' ? shown : { events }),
    serviceLogs: ({ hideSecrets }) => (hideSecrets ? withoutSecrets(batches, state, { role }) : batches),
  };
  return await lastOutputOf(api, task.id, new AbortController().signal);
}

test('secrets and the credentials of variables are hidden, even with a colour inside', async () => {
  assert.equal(
    await quoted(`${SECRET}, ${VARIABLES}`, 'no pg://u:swordfish@h, hun\u001B[1mter22, key=opensesame'),
    'no <hidden by swarmd>, <hidden by swarmd>, key=<hidden by swarmd>',
  );
  assert.equal(await quoted(VARIABLES, 'bad hunter22'), 'bad <hidden by swarmd>');
});

test('a viewer gets the masked output of a failure, and the log only if the task has nothing to hide', async () => {
  const events = [{ output: ['bad <hidden by swarmd>'] }, {}];
  for (const settings of [SECRET, VARIABLES]) {
    const line = 'bad hunter22 opensesame';
    assert.equal(await quoted(settings, line, { role: 'viewer', events }), 'bad <hidden by swarmd>');
    assert.equal(await quoted(settings, line, { role: 'viewer' }), '');
  }
  assert.equal(await quoted('', 'no table', { role: 'viewer', events }), 'no table');
});

test('no line is quoted if a secret cannot be hidden', async () => {
  await assert.rejects(quoted(SECRET, 'opensesame', { isSecretGone: true }), /cannot be hidden/);
});
