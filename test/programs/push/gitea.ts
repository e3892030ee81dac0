/** Gitea on a host of a test bed, and working copies of its repositories. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Host } from '../../e2e/lib/hosts.ts';
import { waitFor } from '../../support/wait.ts';
import { CACHE, condaPrefix } from '../downloads.ts';

const LOGIN = 'ann:sesame123';
const SLOW = { timeoutMs: 180_000, everyMs: 500 };
const SETTINGS = `I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
OFFLINE_MODE = true
DISABLE_SSH = true
[security]
INSTALL_LOCK = true
[database]
DB_TYPE = sqlite3
[webhook]
ALLOWED_HOST_LIST = 10.77.0.0/24
[cron.update_checker]
ENABLED = false
`;

/** `hosts` is its /etc/hosts, and `authority` the certificate of the CA that its webhooks trust. */
export async function startGitea(host: Host, hosts: string, authority: string): Promise<void> {
  const prefix = await condaPrefix(join(CACHE, 'gitea'), '--no-deps', 'gitea=1');
  const home = join(host.directory, 'gitea');
  writeFiles(home, { 'app.ini': SETTINGS, hosts: `127.0.0.1 localhost\n${hosts}\n`, 'ca.pem': authority });
  const gitea = [join(prefix, 'bin/gitea'), '-w', home, '-c', join(home, 'app.ini')];
  const env = { HOME: home, SSL_CERT_FILE: join(home, 'ca.pem') };
  const withHosts = ['unshare', '-m', 'sh', '-ec', 'mount --bind ~/hosts /etc/hosts; exec "$@"', 'sh'];
  host.spawn([...withHosts, ...gitea, 'web'], 'gitea', { env });
  await waitFor('Gitea', () => host.fetch('http://127.0.0.1:3000/api/healthz'), SLOW);
  const [name, password] = LOGIN.split(':');
  const user = [`--username=${name}`, `--password=${password}`, '--email=ann@example.test'];
  await host.run([...gitea, 'admin', 'user', 'create', ...user, '--must-change-password=false'], {
    ...SLOW,
    env,
  });
}

export type Files = Readonly<Record<string, string>>;

export function writeFiles(directory: string, files: Files): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
}

export interface Repository {
  readonly url: string;
  readonly directory: string;
  /** Commits the working copy with these files, and pushes it. Returns the commit's id. */
  push(subject: string, files: Files): Promise<string>;
  addHook(url: string, secret: string): Promise<unknown>;
}

export async function createRepository(host: Host, name: string): Promise<Repository> {
  const server = `${host.address}:3000`;
  const directory = join(host.directory, name);
  const post = (path: string, body: object): Promise<string> =>
    host.run(
      ['curl', '-fsS', '-u', LOGIN, `http://${server}/api/v1/${path}`, '--json', JSON.stringify(body)],
      SLOW,
    );
  const author = ['-c', 'user.name=Ann', '-c', 'user.email=ann@example.test'];
  const git = (...args: string[]): Promise<string> =>
    host.run(['git', '-C', directory, ...author, ...args], {
      ...SLOW,
      env: { GIT_CONFIG_GLOBAL: '/dev/null' },
    });
  await post('user/repos', { name });
  mkdirSync(directory);
  await git('init', '-b', 'main');
  return {
    url: `http://${server}/ann/${name}.git`,
    directory,
    async push(subject, files) {
      writeFiles(directory, files);
      await git('add', '-A');
      await git('commit', '--allow-empty', '-m', subject);
      await git('push', `http://${LOGIN}@${server}/ann/${name}.git`, 'main');
      return (await git('rev-parse', 'HEAD')).trim();
    },
    addHook: (url, secret) =>
      post(`repos/ann/${name}/hooks`, {
        type: 'gitea',
        active: true,
        events: ['push'],
        config: { url, secret, content_type: 'json' },
      }),
  };
}
