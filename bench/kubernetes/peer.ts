/** Kubernetes' own API server on etcd, on loopback and without controllers. */
import { spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../../test/support/free-port.ts';
import { ApiClient } from './client.ts';

export const isInstalled = (program: string): boolean =>
  spawnSync(program, ['--help'], { stdio: 'ignore' }).error === undefined;

export interface Peer extends Disposable {
  readonly client: ApiClient;
  readonly pids: readonly number[];
}

export async function startPeer(directory: string): Promise<Peer> {
  const [port, store, peers] = [await freePort(), await freePort(), await freePort()];
  const [token, key, tokens] = [randomUUID(), join(directory, 'peer.key'), join(directory, 'peer.tokens')];
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  writeFileSync(key, privateKey.export({ type: 'pkcs1', format: 'pem' }));
  writeFileSync(tokens, `${token},admin,admin,system:masters\n`);
  const run = (program: string, flags: Readonly<Record<string, string | number>>) =>
    spawn(
      program,
      Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
      { stdio: 'ignore' },
    );
  const children = [
    run('etcd', {
      'data-dir': join(directory, 'etcd'),
      'listen-client-urls': `http://127.0.0.1:${store}`,
      'advertise-client-urls': `http://127.0.0.1:${store}`,
      'listen-peer-urls': `http://127.0.0.1:${peers}`,
    }),
    run('kube-apiserver', {
      'etcd-servers': `http://127.0.0.1:${store}`,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': port,
      'cert-dir': join(directory, 'peer'),
      'token-auth-file': tokens,
      'endpoint-reconciler-type': 'none',
      'disable-admission-plugins': 'ServiceAccount',
      'service-account-issuer': 'bench',
      'service-account-key-file': key,
      'service-account-signing-key-file': key,
    }),
  ];
  const stop = (): void => {
    process.off('exit', stop);
    for (const child of children) child.kill('SIGKILL');
  };
  process.on('exit', stop);
  const client = new ApiClient(join(directory, 'peer.kubeconfig'), port, token);
  await client.untilServed('/api/v1/namespaces/default');
  return { client, pids: children.map(({ pid = 0 }) => pid), [Symbol.dispose]: stop };
}
