/**
 * A throwaway copy of this machine to install into: namespaces in which /usr, /etc and /var are overlays in memory,
 * no Debian package is installed, and a stand-in plays systemd. Closing it ends every process in it.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { TestContext } from 'node:test';

export interface Result {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface PrivateHost {
  /** Runs a bash script as root. */
  run(script: string, input?: string): Promise<Result>;
  /** Runs a script that must succeed, and returns its trimmed output. */
  sh(script: string, input?: string): Promise<string>;
  /** Process id of the service's daemon; '0' if it is stopped. */
  mainPid(): Promise<string>;
  /** Every file that installations write, with its mode, link target and checksum. */
  files(): Promise<string>;
}

const SETUP = `
mount -t tmpfs tmpfs /run
for directory in usr etc var; do
  mkdir -p /run/overlay/$directory/{upper,work}
  mount -t overlay overlay -o lowerdir=/$directory,upperdir=/run/overlay/$directory/upper,workdir=/run/overlay/$directory/work /$directory
done
mount -t tmpfs -o mode=755 tmpfs /usr/local
mount -t tmpfs -o mode=755 tmpfs /var/lib
mkdir -p /usr/local/bin /var/lib/dpkg/{info,updates} /run/systemd/system /etc/systemd/system
touch /var/lib/dpkg/status
rm -rf /etc/swarmd /usr/bin/swarmd /usr/sbin/policy-rc.d
find /etc/systemd /usr/lib/systemd -name 'swarmd*' -prune -exec rm -r {} + || true
install "$0" /usr/bin/systemctl
printf '#!/bin/sh\\ncat /run/systemd/stand-in/journal\\n' | install /dev/stdin /usr/bin/journalctl
ip link set lo up
echo ready
# As process 1 this shell reaps orphans, until the test closes its input.
read -r _
`;

const LIST_FILES = `
find /usr/local /etc/swarmd /etc/systemd/system -path '*swarmd*' -printf '%p %m %l\\n' -type f -exec cksum {} \\; | sort
`;

/** Creates a host that lasts until the end of the test. `env` is added to the environment of its scripts. */
export async function privateHost(
  t: TestContext,
  env: Readonly<Record<string, string>>,
): Promise<PrivateHost> {
  const namespaces = ['--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'];
  const holder = spawn(
    'unshare',
    [...namespaces, 'bash', '-ec', SETUP, join(import.meta.dirname, 'systemctl')],
    {
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  const closed = once(holder, 'close');
  t.after(async () => {
    holder.stdin.end();
    await closed;
  });
  const [first] = (await Promise.race([once(holder.stdout, 'data'), closed])) as unknown[];
  assert.equal(String(first), 'ready\n', 'the namespaces could not be set up');

  const ns = `/proc/${holder.pid}/ns`;
  const enter = [`--mount=${ns}/mnt`, `--net=${ns}/net`, `--pid=${ns}/pid_for_children`];
  const run = async (script: string, input = ''): Promise<Result> => {
    const child = spawn('nsenter', [...enter, 'bash', '-ec', script], {
      env: { PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/run/home', ...env },
    });
    // A script need not read its input.
    child.stdin.on('error', () => {}).end(input);
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    return { status: child.exitCode, stdout, stderr };
  };
  const sh = async (script: string, input?: string): Promise<string> => {
    const { status, stdout, stderr } = await run(script, input);
    assert.equal(status, 0, `${script}\n${stdout}${stderr}`);
    return stdout.trim();
  };
  return {
    run,
    sh,
    mainPid: () => sh('systemctl show | sed -n s/^MainPID=//p'),
    files: () => sh(LIST_FILES),
  };
}

/** A script that passes for another version of swarmd. Its daemon logs its start and the signal that stops it. */
export function otherVersion(version: string): string {
  return `#!/bin/bash
case $1 in
  --version) echo swarmd ${version} ;;
  info) test -e /run/answers ;;
  daemon)
    for signal in TERM USR2; do trap "rm /run/answers; echo ${version} $signal >>/run/daemon.log; exit" $signal; done
    echo ${version} start >>/run/daemon.log
    touch /run/answers
    sleep infinity &
    wait
    ;;
esac
`;
}
