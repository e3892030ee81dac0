/** The isolation, artifacts and limits of a process task. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmod, mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { systemClock } from '../../../../../src/base/clock.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { systemRandom } from '../../../../../src/base/random.ts';
import type { ConfigId, SecretId } from '../../../../../src/model/ids.ts';
import type { Artifact, ContainerSpec, TaskSpec } from '../../../../../src/model/spec.ts';
import { parseServiceSpec } from '../../../../../src/model/validation/service.ts';
import { needsOf, noAssignments } from '../../../../../src/worker/core/assignments.ts';
import { ProcessRuntime } from '../../../../../src/worker/runtime/process/runtime.ts';
import { eachRecord, makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';
import { skipWithout } from '../../../../support/needs.ts';

const signal = (): AbortSignal => AbortSignal.timeout(60_000);
const isRoot = process.getuid?.() === 0;
const canIsolate = skipWithout('mounts') === false;
const [secretId, configId] = ['s'.repeat(25) as SecretId, 'c'.repeat(25) as ConfigId];
const file = { uid: '0', gid: '0', mode: 0o400 };

describe('a process task', () => {
  let directory: string;
  let runtime: ProcessRuntime;
  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'swarmd-own-'));
    // Users other than root must be able to traverse it.
    await chmod(directory, 0o755);
    // The same as a daemon creates.
    await mkdir(join(directory, 'data'), { mode: 0o700 });
    runtime = new ProcessRuntime(
      { dataDir: join(directory, 'data'), nodeId: 'n1' },
      { clock: systemClock(), random: systemRandom(), log: silentLogger },
    );
  });
  after(async () => {
    for (const { taskId } of await runtime.list(signal())) await runtime.remove(taskId, signal());
    await runtime.close();
    await rm(directory, { recursive: true, force: true });
  });

  /** Runs a script to completion and returns its lines. */
  const linesOf = async (script: string, container: Partial<ContainerSpec>, spec: Partial<TaskSpec> = {}) => {
    const task = makeTask({ spec, container: { command: ['sh', '-c', script], ...container } });
    const setup = {
      ...plainSetup,
      secrets: new Map([[secretId as string, Buffer.from('hidden')]]),
      configs: new Map([[configId as string, Buffer.from('shown')]]),
    };
    await runtime.prepare(task, signal());
    await runtime.create(task, setup, signal());
    await runtime.start(task.id, signal());
    const lines: string[] = [];
    const request = { taskId: task.id, follow: true, tail: null, sinceMs: null };
    for await (const record of eachRecord(runtime.logs(request, signal()))) lines.push(record.line);
    const state = await runtime.inspect(task.id, signal());
    await runtime.remove(task.id, signal());
    return { lines, code: state?.container.exitCode, error: state?.error };
  };

  test('keeps a named volume in its directory for the next task, and loses a task volume', async () => {
    const mounts = [
      { type: 'volume', source: 'kept', target: 'a/data', readOnly: false },
      { type: 'volume', source: 'own', target: 'scratch', readOnly: false, volume: { scope: 'task' } },
    ] as const;
    const script = 'echo x >>a/data/f; echo x >>scratch/f; wc -l <a/data/f; wc -l <scratch/f';
    assert.deepEqual((await linesOf(script, { mounts })).lines, ['1', '1']);
    assert.deepEqual((await linesOf(script, { mounts })).lines, ['2', '1']);
    assert.deepEqual((await runtime.describe(signal()))?.volumes?.local, ['kept']);
    const task = {
      ...makeTask({ container: { command: ['true'], mounts } }),
      existingVolumes: ['kept', 'gone'],
    };
    await assert.rejects(runtime.create(task, plainSetup, signal()), /waiting for volume gone/);
  });

  test('that was created before its data directory moved starts in the new place', async () => {
    const dependencies = { clock: systemClock(), random: systemRandom(), log: silentLogger };
    const [old, moved] = [join(directory, 'old'), join(directory, 'moved')];
    const source = join(directory, 'show');
    await writeFile(source, '#!/bin/sh\necho "$0 $PWD $HOME $TMPDIR"; touch "$TMPDIR/x"\n', { mode: 0o755 });
    const isolated = canIsolate ? { readOnly: true, hostname: 'own' } : {};
    const task = makeTask({ container: { command: ['./show'], artifacts: [{ source }], ...isolated } });
    const first = new ProcessRuntime({ dataDir: old, nodeId: 'n1' }, dependencies);
    await first.create(task, plainSetup, signal());
    await first.close();
    await rename(old, moved);
    const second = new ProcessRuntime({ dataDir: moved, nodeId: 'n1' }, dependencies);
    await second.start(task.id, signal());
    const request = { taskId: task.id, follow: true, tail: null, sinceMs: null };
    const records = await Array.fromAsync(eachRecord(second.logs(request, signal())));
    await second.remove(task.id, signal());
    await second.close();
    const [work, tmp] = ['work', 'tmp'].map((name) => join(moved, 'tasks', task.id, name));
    assert.deepEqual(
      records.map(({ line }) => line),
      [`${work}/show ${work} ${work} ${tmp}`],
    );
  });

  test('leaves nothing behind when its creation fails, which is retried repeatedly', async () => {
    const source = join(directory, 'large');
    await writeFile(source, 'x'.repeat(100_000));
    const task = makeTask({ container: { command: ['no-such-program'], artifacts: [{ source }] } });
    await runtime.prepare(task, signal());
    await assert.rejects(runtime.create(task, plainSetup, signal()), /no-such-program is not on this node/);
    const left = await readdir(join(directory, 'data/tasks'));
    assert.deepEqual(
      left.filter((name) => name.startsWith(task.id)),
      [],
    );
  });

  test('has processes, temporary files, names and secrets of its own', {
    skip: skipWithout('mounts'),
  }, async () => {
    await mkdir(join(directory, 'data-of-node'));
    await writeFile(join(directory, 'data-of-node/file'), 'bound');
    const script = [
      'ls /proc | grep -c "^[0-9]*$"',
      'touch $TMPDIR/mine; ls $TMPDIR',
      'hostname; grep -c "10.9.8.7 db" /etc/hosts; cat /etc/resolv.conf',
      'cat /run/secrets/key run/secrets/key $SWARMD_SECRETS/key; echo',
      'stat --file-system --format=%T $(readlink run/secrets/key)',
      'cat /mnt/file; echo; touch /mnt/new 2>/dev/null || echo read-only',
      'ulimit -n; id -u; id -g; id -G; grep NoNewPrivs /proc/self/status',
      'touch /usr/swarmd-test 2>/dev/null || echo root is read-only; touch here && echo the directory is not',
    ].join('\n');
    const { lines, code, error } = await linesOf(script, {
      hostname: 'own-name',
      hosts: ['10.9.8.7 db'],
      dns: { nameservers: ['10.1.1.1'], search: ['example.com'], options: [] },
      secrets: [{ id: secretId, name: 'key', file: { name: 'key', ...file } }],
      mounts: [{ type: 'bind', source: join(directory, 'data-of-node'), target: '/mnt', readOnly: true }],
      ulimits: [{ name: 'nofile', soft: 321, hard: 654 }],
      user: '65534:65533',
      groups: ['65532', 'daemon'],
      privileges: { noNewPrivileges: true },
      readOnly: true,
    });
    assert.deepEqual([code, error], [0, '']);
    assert.ok(Number(lines.shift()) < 10, 'only its own processes');
    const kind = execFileSync('stat', ['--file-system', '--format=%T', '/dev/shm'], {
      encoding: 'utf8',
    }).trim();
    assert.deepEqual(lines, [
      'mine',
      'own-name',
      '1',
      'nameserver 10.1.1.1',
      'search example.com',
      'hiddenhiddenhidden',
      kind,
      'bound',
      'read-only',
      '321',
      '65534',
      '65533',
      '65533 1 65532',
      'NoNewPrivs:\t1',
      'root is read-only',
      'the directory is not',
    ]);
    assert.notEqual(hostname(), 'own-name');
  });

  test('is refused if this node lacks something, which the error names', async () => {
    const refused = async (container: Partial<ContainerSpec>, message: RegExp): Promise<void> => {
      await assert.rejects(linesOf('true', container), (error: { code?: string; message: string }) => {
        assert.equal(error.code, 'INVALID_ARGUMENT');
        assert.match(error.message, message);
        return true;
      });
    };
    if (canIsolate) {
      const mount = { type: 'bind', readOnly: false } as const;
      await refused(
        { mounts: [{ ...mount, source: '/no-such', target: '/mnt' }] },
        /\/no-such, of a mount, does not exist/,
      );
      await refused(
        { mounts: [{ ...mount, source: '/tmp', target: '/no-such' }] },
        /can only mount over them/,
      );
      await refused({ groups: ['no-such-group'] }, /group no-such-group is not in \/etc\/group/);
    }
    await refused({ tty: true }, /cannot have a terminal/);
    await refused({ artifacts: [{ source: '/no-such' }] }, /\/no-such is not on this node/);
  });

  test('unpacks archives, directories and files, and verifies their digests', async (t) => {
    const source = join(directory, 'source');
    await mkdir(join(source, 'bin'), { recursive: true });
    await writeFile(join(source, 'bin/app'), '#!/bin/sh\necho running $(ls | tr "\\n" " ")\n', {
      mode: 0o755,
    });
    const archive = execFileSync('tar', ['--create', '--gzip', `--directory=${source}`, '.']);
    const sha256 = createHash('sha256').update(archive).digest('hex');
    let requests = 0;
    const server = createServer((request, response) => {
      requests += 1;
      if (request.url === '/app.tgz') response.end(archive);
      else if (request.url === '/tool') response.end('#!/bin/sh\necho tool\n');
      else response.writeHead(404).end();
    });
    await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
    t.after(() => server.close());
    const at = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const run = (script: string, artifacts: readonly Artifact[], user?: string) =>
      linesOf(script, {
        artifacts,
        configs: [{ id: configId, name: 'settings', file: { name: '/etc/settings', ...file } }],
        ...(user === undefined ? {} : { user }),
      });
    const artifacts = [
      { source: `${at}/app.tgz`, sha256 },
      { source: `${at}/tool`, target: 'tools/' },
      { source, target: 'copy' },
      { source: join(source, 'bin/app'), target: 'second' },
      { source: 'config:settings', target: 'settings' },
    ];
    const all = await run(
      'bin/app; tools/tool; copy/bin/app >/dev/null && ./second >/dev/null && cat settings',
      artifacts,
    );
    assert.deepEqual(all, {
      lines: ['running bin copy etc second settings tools', 'tool', 'shown'],
      code: 0,
      error: '',
    });
    if (isRoot) {
      const { lines } = await run(
        'stat --format=%u bin/app tools/tool copy second',
        artifacts,
        '65534:65533',
      );
      assert.deepEqual(lines, ['65534', '65534', '65534', '65534']);
    }
    assert.deepEqual(
      await readdir(join(directory, 'data/downloads')),
      [],
      'downloads go with their last task',
    );
    assert.ok(requests >= 2);
    requests = 0;
    const shared = { artifacts: [{ source: `${at}/app.tgz`, sha256 }] };
    const tasks = [1, 2, 3].map(() => makeTask({ container: { command: ['true'], ...shared } }));
    await Promise.all(tasks.map((task) => runtime.prepare(task, signal())));
    // Tasks come and go one after another; the others must keep their artifacts.
    for (const task of tasks) {
      await runtime.create(task, plainSetup, signal());
      await runtime.remove(task.id, signal());
    }
    assert.equal(requests, 1);
    assert.deepEqual(await readdir(join(directory, 'data/downloads')), []);
    const pulled = makeTask({ container: shared });
    await runtime.prepare(pulled, signal());
    for (const prepull of [new Map([[pulled.id, pulled]]), new Map()]) {
      await runtime.collectGarbage(needsOf({ ...noAssignments().tables, prepull }));
      const kept = await readdir(join(directory, 'data/downloads'));
      assert.equal(kept.length, prepull.size, 'a pull ahead keeps its downloads only while it is wanted');
    }
    const wrong = '0'.repeat(64);
    for (const [artifact, code, message] of [
      [
        { source: `${at}/app.tgz`, sha256: wrong },
        'INVALID_ARGUMENT',
        new RegExp(`has the digest ${sha256}, not`),
      ],
      [{ source: join(source, 'bin/app'), sha256: wrong }, 'INVALID_ARGUMENT', /has the digest/],
      [{ source: `${at}/none` }, 'NOT_FOUND', /its server answered 404/],
      [{ source: `${at}/none?signature=s` }, 'NOT_FOUND', /none\?<hidden by swarmd> cannot be fetched/],
      [{ source: 'http://127.0.0.1:1/x' }, 'UNAVAILABLE', /cannot be fetched/],
    ] as const) {
      await assert.rejects(run('true', [artifact]), { code, message });
    }
  });
});

test('a setting that no process task supports is refused when the service is created', () => {
  const reasonOf = (container: object, task: object = {}): string => {
    const parsed = parseServiceSpec({
      name: 'web',
      task: { runtime: 'process', container: { command: ['true'], ...container }, ...task },
    });
    return parsed.ok ? '' : parsed.reason;
  };
  assert.equal(reasonOf({ readOnly: true, groups: ['a'], init: true, hostname: 'h' }), '');
  const volume = { type: 'volume', source: 'data', target: '/data', readOnly: false };
  for (const [container, message] of [
    [{ command: [] }, /needs a command/],
    [{ tty: true }, /container\.tty: a process task cannot have a terminal.*use runtime docker/],
    [{ capabilityAdd: ['NET_ADMIN'] }, /has the capabilities of its user/],
    [{ sysctls: { a: 'b' } }, /shares the kernel settings of its node/],
    [{ mounts: [{ ...volume, source: '' }] }, /has no anonymous volumes/],
    [{ artifacts: [{ source: 'config:app' }] }, /uses no config app; add it to its configs/],
  ] as const) {
    assert.match(reasonOf(container), message);
  }
  const logDriver = (name: string, options = {}) => ({ logDriver: { name, options } });
  assert.equal(reasonOf({}, logDriver('local', { 'max-size': '5m', 'max-file': '2' })), '');
  assert.match(reasonOf({}, logDriver('syslog')), /is kept in files .* not by syslog/);
  assert.match(reasonOf({}, logDriver('local', { mode: 'x' })), /invalid option "mode=x": use max-size/);
});
