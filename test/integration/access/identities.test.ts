/**
 * Tokens and certificates on three managers, the first of which starts as 0.1.0.
 *
 * @needs docker release
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connectApi } from '../../../src/http/client.ts';
import { type Daemon, runSwarmd } from '../../e2e/lib/daemon.ts';
import { freePort } from '../../support/free-port.ts';
import { commandOf, releaseTree } from '../../support/release.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';
import { waitFor } from '../../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS, waitUntilReady } from '../lib/cluster.ts';

interface Manager {
  readonly daemon: Daemon;
  readonly host: string;
}

const slow = { timeoutMs: 60_000 };
const soon = () => ({ signal: AbortSignal.timeout(60_000) });
const cluster = new LocalCluster();
const managers: Manager[] = [];
const directoryOf = (name: string): string => join(cluster.place.directory, `${name}-certs`);
let first: Daemon;

const newToken = async (name: string): Promise<string> =>
  (await first.call('identity.create', { name, role: 'admin' })).token;

function docker(certificate: string, host: string, ...args: readonly string[]) {
  const directory = directoryOf(certificate);
  const env = {
    DOCKER_HOST: host,
    DOCKER_TLS_VERIFY: '1',
    DOCKER_CERT_PATH: directory,
    DOCKER_CONFIG: directory,
  };
  return cluster.place.exec(['docker', ...args], { env });
}

async function followers(): Promise<[Manager, Manager]> {
  const leader = (await first.call('node.list', {})).find(
    ({ managerStatus }) => managerStatus?.leader === true,
  );
  const ids = await Promise.all(managers.map(async ({ daemon }) => (await daemon.call('info', {})).nodeId));
  return managers.filter((_, at) => ids[at] !== leader?.id) as [Manager, Manager];
}

/** Opens the logs of `shop_talk` and an exec in it. Resolves, once both carry data, with the promises of their ends. */
async function openStreams(host: string, token: string): Promise<Promise<unknown>[]> {
  const api = connectApi(host, undefined, token);
  const logs = api.serviceLogs({ ref: 'shop_talk', follow: true, tail: null, sinceMs: null }, soon());
  const command = ['sh', '-c', 'echo in; exec cat'];
  const purpose = { kind: 'exec', command, env: [], tty: false, stdin: true, detach: false } as const;
  const ends: Promise<unknown>[] = [];
  for (const stream of [logs, api.openChannel({ ref: 'shop_talk', purpose }, soon())]) {
    const items = (stream as AsyncIterable<unknown>)[Symbol.asyncIterator]();
    await items.next();
    ends.push(Array.fromAsync({ [Symbol.asyncIterator]: () => items }).catch(String));
  }
  return ends;
}

before(async () => {
  for (const name of ['m1', 'm2', 'm3']) {
    const address = `127.0.0.1:${await freePort()}`;
    const daemon = cluster.daemon(name);
    managers.push({ daemon, host: `tcp://${address}` });
    if (name === 'm1') {
      first = daemon;
      daemon.command = commandOf(releaseTree('0.1.0'));
      await daemon.start('init', ...NODE_FLAGS);
      for (const old of ['old1', 'old2']) await daemon.run('api-cert', '--name', old, directoryOf(old));
      await daemon.stop();
      daemon.command = swarmdCommand;
      await daemon.start('daemon', '--engine-host', 'none', '--api-addr', address);
      await waitFor('level 4', () => newToken('root'), slow);
    } else {
      const { manager: token } = await first.call('cluster.tokens', { rotate: null });
      await daemon.start(
        'join',
        ...NODE_FLAGS,
        '--api-addr',
        address,
        '--token',
        token,
        await addressOf(first),
      );
      await waitUntilReady(daemon, first);
    }
  }
  for (const stack of ['shop', 'bank']) {
    const flags = [
      '--name',
      `${stack}_talk`,
      '--label',
      `com.docker.stack.namespace=${stack}`,
      '--runtime',
      'process',
    ];
    await first.run('service', 'create', '-q', ...flags, 'sh', '-c', 'echo hello; exec sleep 600');
  }
  const token = await newToken('probe');
  for (const { host } of managers)
    await waitFor('the listener', () => connectApi(host, undefined, token).call('whoami', {}, soon()), slow);
});
after(() => cluster.remove());

test('a stranger needs only a token and an address, and a context keeps both', async () => {
  const flags = ['--name', 'ci', '--role', 'deployer', '--stack', 'shop', 'team-*', '--expires', '2d'];
  const token = (await first.run('token', 'create', '-q', ...flags)).trim();
  const [{ host }] = await followers();
  const env = { XDG_CONFIG_HOME: cluster.place.directory };
  await runSwarmd(cluster.place, ['context', 'create', 'prod', '--host', host, '--token', '-'], {
    env,
    input: token,
  });
  const whoami = await runSwarmd(cluster.place, ['--context', 'prod', 'whoami'], { env });
  assert.match(
    whoami.stdout + whoami.stderr,
    /\nci +deployer +shop,team-\* +in \d+ \w+ +token +127\.0\.0\.1/,
  );
  await first.run('token', 'rm', 'ci');
  const refused = await first.cli(['service', 'ls'], { env: { SWARMD_TOKEN: token } });
  assert.match(
    refused.stderr,
    /does not know this token: it was revoked.*\nCredentials come from SWARMD_TOKEN/,
  );
});

test('a follower that missed the change lets a new token in and keeps a removed one out', async () => {
  const [{ daemon, host }, { daemon: other }] = await followers();
  for (const method of ['service.list', 'whoami'] as const) {
    const missing = async <T>(change: () => Promise<T>): Promise<T> => {
      daemon.signal('SIGSTOP');
      return await change().finally(() => setImmediate(() => daemon.signal('SIGCONT')));
    };
    const { token } = await missing(() => other.call('identity.create', { name: 'lag', role: 'viewer' }));
    const api = connectApi(host, undefined, token);
    await api.call(method, {}, soon());
    await missing(() => other.call('identity.remove', { ref: 'lag' }));
    await assert.rejects(api.call(method, {}, soon()), { code: 'UNAUTHENTICATED' });
    api.close();
  }
});

test('revocation ends logs and exec on every manager', async () => {
  const token = await newToken('streams');
  const ends = (await Promise.all(managers.map(({ host }) => openStreams(host, token)))).flat();
  await first.call('identity.remove', { ref: 'streams' });
  for (const end of ends) assert.match(String(await end), /the token of streams was revoked/);
});

test('docker sees its own stacks with a scoped certificate, until that is revoked by name', async () => {
  await first.run('api-cert', '--name', 'dev', '--role', 'viewer', '--stack', 'shop', directoryOf('dev'));
  const [{ host }] = await followers();
  assert.equal((await docker('dev', host, 'service', 'ls', '--format', '{{.Name}}')).stdout, 'shop_talk\n');
  assert.match((await docker('dev', host, 'service', 'rm', 'shop_talk')).stderr, /dev \(viewer\) may not/);
  assert.match(await first.run('token', 'ls'), /dev +certificate +viewer +shop +in \d+ \w+ +active/);
  const env = { DOCKER_HOST: host, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: directoryOf('dev') };
  const logs = cluster.place.spawn(['docker', 'service', 'logs', '-f', 'shop_talk'], 'docker-logs', { env });
  await waitFor('the logs', () => logs.output().includes('hello'), slow);
  await first.run('token', 'rm', 'dev');
  await logs.ended;
  assert.match(logs.output(), /the certificate of dev was revoked/);
  assert.match((await docker('dev', host, 'service', 'ls')).stderr, /does not know this certificate/);
});

test('certificates of 0.1.0 stay admin, and are revoked singly or all at once', async () => {
  const [{ host }] = await followers();
  const tokensWith = (name: string) => {
    const [ca, cert, key] = ['ca', 'cert', 'key'].map((file) =>
      readFileSync(join(directoryOf(name), `${file}.pem`), 'utf8'),
    );
    const api = connectApi(host, { ca, cert, key });
    return api.call('cluster.tokens', { rotate: null }, soon()).finally(() => api.close());
  };
  await tokensWith('old1');
  await first.run('token', 'revoke-cert', directoryOf('old1'));
  await assert.rejects(tokensWith('old1'), /the certificate of old1 was revoked/);
  await tokensWith('old2');
  await first.run('token', 'revoke-cert', '--all-legacy');
  await assert.rejects(tokensWith('old2'), /the certificate of old2 was revoked/);
});

test('a manager without the quorum ends its streams and lets in only the socket', async () => {
  const token = await newToken('cut-off');
  const [task] = await first.waitForRunning('shop_talk', 1);
  const ids = await Promise.all(managers.map(async ({ daemon }) => (await daemon.call('info', {})).nodeId));
  // The task's own node, so that nothing else ends the exec.
  const { daemon, host } = managers[ids.indexOf(task?.nodeId ?? '')] as Manager;
  const [logs, exec] = await openStreams(host, token);
  for (const other of managers) if (other.daemon !== daemon) await other.daemon.kill();
  assert.match(String(await exec), /cannot check tokens and certificates without the quorum/);
  assert.match(String(await logs), /quorum|leader/);
  await assert.rejects(connectApi(host, undefined, token).call('whoami', {}, soon()), { code: 'NO_LEADER' });
  assert.equal((await daemon.call('whoami', {})).role, 'admin');
});
