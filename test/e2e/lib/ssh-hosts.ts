/**
 * Test hosts that look like fresh servers, and a laptop that reaches them with ssh.
 *
 * Each server has its own /etc, /run, /usr/local, /var/lib and home directories, no systemd, no checkout and no Node, and runs
 * sshd for three users: root, `admin` (passwordless sudo) and `guest` (no sudo).
 */
import { appendFileSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from '../../../tools/imports/check.ts';
import { builtBinary } from '../../support/swarmd-command.ts';
import { waitFor } from '../../support/wait.ts';
import type { Host, TestBed } from './hosts.ts';
import { type ExecOptions, type ExecResult, execChecked, type TestProcess } from './processes.ts';

const SERVER_SCRIPT = `
set -e
mkdir -p "$DIRECTORY/layers" "$DIRECTORY/usr-local" "$DIRECTORY/var-lib"
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/sshd
mount -t tmpfs tmpfs "$DIRECTORY/layers"
mkdir "$DIRECTORY/layers/upper" "$DIRECTORY/layers/work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$DIRECTORY/layers/upper,workdir=$DIRECTORY/layers/work" /etc
rm -rf /etc/swarmd /etc/resolv.conf /etc/docker/*
cp "$DIRECTORY/resolv.conf" /etc/resolv.conf
echo "127.0.1.1 $(hostname)" >>/etc/hosts
mount --bind "$DIRECTORY/usr-local" /usr/local
mount --bind "$DIRECTORY/var-lib" /var/lib
for path in "$PROJECT/src" "$PROJECT/bin"; do mount -t tmpfs tmpfs "$path"; done
for path in "$NODE" /usr/bin/node; do [ ! -f "$path" ] || mount --bind /dev/null "$path"; done
mkdir -p "$DIRECTORY/home/root" "$DIRECTORY/home/admin" "$DIRECTORY/home/guest"
sed -i '/^\\(root\\|admin\\|guest\\):/d' /etc/passwd /etc/shadow
for user in root:0 admin:61001 guest:61002; do
  name=\${user%:*} id=\${user#*:}
  echo "$name:x:$id:$id::$DIRECTORY/home/$name:/bin/bash" >>/etc/passwd
  echo "$name:*:20000::::::" >>/etc/shadow
  chown "$id" "$DIRECTORY/home/$name"
done
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin`;

/** The machine from which the user works. */
export class Laptop {
  /** The executable that it runs. */
  binary = builtBinary();
  readonly host: Host;
  readonly #env: Readonly<Record<string, string>>;

  constructor(host: Host) {
    const { directory } = host;
    this.host = host;
    this.#env = {
      PATH: `${join(directory, 'bin')}:/usr/bin:/bin`,
      ...{ HOME: directory, TMPDIR: directory, XDG_CONFIG_HOME: '', SSH_AUTH_SOCK: '' },
      ...{ SWARMD_HOST: '', SWARMD_CONTEXT: '', SWARMD_DATA_DIR: '', DOCKER_HOST: '' },
    };
  }

  /** Runs a program without a controlling terminal, so that ssh never prompts whoever runs the tests. */
  async exec(argv: readonly string[], options: ExecOptions = {}): Promise<ExecResult> {
    const env = { ...this.#env, ...options.env };
    return await this.host.exec(['setsid', '--wait', ...argv], { ...options, env });
  }

  async cli(args: readonly string[], options?: ExecOptions): Promise<ExecResult> {
    return await this.exec([this.binary, ...args], options);
  }

  /** Runs a swarmd command that must succeed; returns its standard output. */
  async run(...args: readonly string[]): Promise<string> {
    return checked(args, await this.cli(args));
  }

  /** Runs a shell command as root on `server`, through its sshd. */
  async ssh(server: Host, script: string): Promise<string> {
    return checked([script], await this.exec(['ssh', `root@${server.address}`, script]));
  }

  /** Starts a swarmd command that runs until it is stopped. */
  follow(args: readonly string[], name: string): TestProcess {
    return this.host.spawn([this.binary, ...args], name, { env: this.#env });
  }
}

function checked(args: readonly string[], { code, stdout, stderr }: ExecResult): string {
  if (code !== 0) throw new Error(`${args.join(' ')}: exit code ${code}\n${stdout}${stderr}`);
  return stdout;
}

export function sshUrl(server: Host, user = 'root'): string {
  return `ssh://${user}@${server.address}`;
}

/** How often someone has authenticated to a server. */
export function loginCount(server: Host): number {
  return readFileSync(join(server.directory, 'sshd.log'), 'utf8').match(/^Accepted /gm)?.length ?? 0;
}

/** Turns the hosts of `bed` into servers and its client into a laptop that knows their host keys. */
export async function setUpSsh(bed: TestBed): Promise<Laptop> {
  const { directory } = bed.client;
  const ssh = (await execChecked(['sh', '-c', 'command -v ssh'])).trim();
  await createKey(join(directory, 'id'));
  const config = [`IdentityFile ${directory}/id`, `UserKnownHostsFile ${directory}/known_hosts`];
  writeFileSync(join(directory, 'ssh_config'), `${config.join('\n')}\n`);
  // ssh finds ~/.ssh through the user database, not through HOME.
  mkdirSync(join(directory, 'bin'));
  writeFileSync(join(directory, 'bin/ssh'), `#!/bin/sh\nexec ${ssh} -F ${directory}/ssh_config "$@"\n`, {
    mode: 0o755,
  });
  await Promise.all(bed.hosts.map((server) => startServer(server, directory)));
  return new Laptop(bed.client);
}

async function createKey(path: string): Promise<void> {
  await execChecked(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', path]);
}

async function startServer(server: Host, laptopDirectory: string): Promise<void> {
  const { directory, address } = server;
  await server.run(['sh', '-c', SERVER_SCRIPT], {
    env: { DIRECTORY: directory, PROJECT: projectRoot, NODE: process.execPath },
  });
  await createKey(join(directory, 'host_key'));
  appendFileSync(
    join(laptopDirectory, 'known_hosts'),
    `${address} ${readFileSync(join(directory, 'host_key.pub'), 'utf8')}`,
  );
  copyFileSync(join(laptopDirectory, 'id.pub'), join(directory, 'authorized_keys'));
  const config = [
    ...[
      `ListenAddress ${address}`,
      `HostKey ${directory}/host_key`,
      `AuthorizedKeysFile ${directory}/authorized_keys`,
    ],
    ...['PidFile none', 'StrictModes no', 'UsePAM no', 'KbdInteractiveAuthentication no'],
  ];
  writeFileSync(join(directory, 'sshd_config'), `${config.join('\n')}\n`);
  const sshd = server.spawn(['/usr/sbin/sshd', '-D', '-e', '-f', join(directory, 'sshd_config')], 'sshd');
  await waitFor(
    `sshd on ${server.name}`,
    () => existsSync(sshd.logPath) && sshd.output().includes('Server listening'),
  );
}

/** Writes a copy of the executable that reports `version`, which must be as long as the real one. */
export function copyWithVersion(path: string, version: string): string {
  const bytes = readFileSync(builtBinary());
  const found = /\{"name":"swarmd","version":"(\d[^"]*)"\}/d.exec(bytes.toString('latin1'));
  const [start = 0, end = 0] = found?.indices?.[1] ?? [];
  if (end - start !== version.length) throw new Error(`cannot replace version ${found?.[1]} with ${version}`);
  bytes.write(version, start);
  writeFileSync(path, bytes, { mode: 0o755 });
  return path;
}
