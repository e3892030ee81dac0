/** Into running tasks from a manager that does not lead, with real daemons; also while the one that leads is lost. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connectApi } from '../../src/http/client.ts';
import type { ChannelPurpose, TaskChannel } from '../../src/model/task-io.ts';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

const cluster = new LocalCluster();
let leader: Daemon;
let other: Daemon;
before(async () => {
  leader = await cluster.init('m1');
  other = await cluster.join('m2', leader, 'manager');
});
after(() => cluster.remove());

const slow = { timeoutMs: 60_000 };
const TALK = [
  process.execPath,
  '--disable-warning=ExperimentalWarning',
  join(projectRoot, 'test/integration/lib/talk.ts'),
];

test('logs, exec and copy are routed through any manager to the task’s node', async () => {
  await waitFor('two voters', async () => (await other.call('info', {})).raft?.members === 2, slow);
  const script = 'echo "up on $SWARMD_NODE"; while :; do sleep 1; done';
  const create = ['service', 'create', '-d', '--name', 'web', '--runtime', 'process', '--replicas', '2'];
  await other.run(...create, '--', 'sh', '-c', script);
  const tasks = await other.waitForRunning('web', 2, 60_000);
  assert.equal(new Set(tasks.map(({ nodeId }) => nodeId)).size, 2, 'one on each node');
  const lines = await waitFor(
    'the output of both',
    async () => {
      const text = await other.run('service', 'logs', '--raw', 'web');
      return text.trim().split('\n').length === 2 && text.trim().split('\n');
    },
    slow,
  );
  assert.deepEqual(lines.sort(), tasks.map(({ nodeId }) => `up on ${nodeId}`).sort());
  // The task beside the leader, reached from the other manager.
  const { nodeId } = await leader.call('info', {});
  const name = `web.${tasks.find((task) => task.nodeId === nodeId)?.slot}`;
  const file = join(cluster.place.directory, 'file');
  writeFileSync(file, 'copied');
  await other.run('cp', file, `${name}:here`);
  assert.equal(
    await other.run('exec', name, 'sh', '-c', 'cat here; echo " to $SWARMD_NODE"'),
    `copied to ${nodeId}\n`,
  );
  const stats = await other.run('stats', '--format', '{{.Name}} {{.PIDs}}', 'web');
  assert.match(stats, /^web\.1 [1-9]\d*\nweb\.2 [1-9]\d*\n$/);
});

/** Sends words into a channel and waits until they come back. */
class Echo {
  readonly #channel: TaskChannel;
  #told = '';
  #end: unknown = null;

  constructor(channel: TaskChannel) {
    this.#channel = channel;
    void this.#read();
  }

  async #read(): Promise<void> {
    try {
      for await (const frame of this.#channel)
        if (frame.kind === 'data') this.#told += Buffer.from(frame.bytes).toString('utf8');
      this.#end = 'the channel ended';
    } catch (error) {
      this.#end = error;
    }
  }

  async say(word: string): Promise<void> {
    await this.#channel.write({ kind: 'data', bytes: Buffer.from(`${word}\n`) });
    await waitFor(
      `"${word}" to come back`,
      () => this.#end !== null || this.#told.endsWith(`${word}\n`),
      slow,
    );
    assert.equal(this.#end, null);
  }
}

test('output is followed without a gap, and commands and connections continue', async () => {
  const third = await cluster.join('m3', leader, 'manager');
  const votes = async (daemon: Daemon): Promise<boolean> => {
    const { raft } = await daemon.call('info', {});
    return raft?.members === 3 && raft.role !== 'learner';
  };
  await waitFor('three voters', async () => (await votes(other)) && (await votes(third)), slow);
  const flags = [
    '--name',
    'talk',
    '--constraint',
    `node.id==${(await third.call('info', {})).nodeId}`,
    '-p',
    '80',
  ];
  await other.run('service', 'create', '-d', '--runtime', 'process', ...flags, ...TALK);
  await other.waitForRunning('talk', 1, 60_000);

  const api = connectApi(`unix://${other.socketPath}`);
  const stop = new AbortController();
  const { signal } = stop;
  const open = (purpose: ChannelPurpose): Echo =>
    new Echo(api.openChannel({ ref: 'talk', purpose }, { signal }));
  const lines: number[] = [];
  const following = (async () => {
    const selection = { ref: 'talk', follow: true, tail: null, sinceMs: null };
    for await (const batch of api.serviceLogs(selection, { signal }))
      if (batch.kind === 'lines') lines.push(...batch.records.map(({ line }) => Number(line)));
  })().catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
  try {
    const command = open({ kind: 'exec', command: ['cat'], env: [], tty: false, stdin: true, detach: false });
    const connection = open({ kind: 'dial', port: 80 });
    await Promise.all([command.say('one'), connection.say('one')]);
    await waitFor('output', () => lines.length > 0, slow);
    const { nodeId } = await leader.call('info', {});
    await leader.kill();
    const hasOther = async (): Promise<boolean> => {
      const leaderNodeId = (await other.call('info', {})).raft?.leaderNodeId ?? nodeId;
      return leaderNodeId !== nodeId;
    };
    await Promise.all([command.say('two'), connection.say('two')]);
    await waitFor('another leader', hasOther, slow);
    const read = lines.length;
    await waitFor('more output', () => lines.length > read + 500, slow);
    await Promise.all([command.say('three'), connection.say('three')]);
    assert.deepEqual(
      lines,
      lines.map((_, i) => i),
    );
  } finally {
    stop.abort();
    await following;
    api.close();
  }
});
