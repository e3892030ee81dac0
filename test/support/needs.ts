/**
 * What a test needs of the machine, and whether this machine has it.
 *
 * A test file lists its needs in its header, as `@needs hosts ssh`. Without the line it needs nothing but Node.
 */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { projectRoot } from '../../tools/imports/check.ts';

/** The commit of each release, which the compatibility tests run. */
export const RELEASE_COMMITS = {
  '0.1.0': 'f07da4c',
  '0.2.0': '2b86942b',
  '0.3.0': '0056b30d',
  '0.4.0': 'ce868955',
} as const;

/** Where Debian 12's package puts PostgreSQL. */
export const POSTGRES_HOME = '/usr/lib/postgresql/15';

interface Command {
  readonly command: string;
  /** The Debian package that brings it. */
  readonly from: string;
}

const ENGINE: readonly Command[] = [
  { command: 'dockerd', from: 'docker.io' },
  { command: 'containerd', from: 'containerd' },
  { command: 'runc', from: 'runc' },
  { command: 'iptables', from: 'iptables' },
  { command: 'busybox', from: 'busybox-static' },
  { command: 'setpriv', from: 'util-linux' },
  { command: 'ip', from: 'iproute2' },
  { command: 'nsenter', from: 'util-linux' },
  { command: 'unshare', from: 'util-linux' },
];
const HOSTS: readonly Command[] = [
  ...ENGINE,
  { command: 'nft', from: 'nftables' },
  { command: 'conntrack', from: 'conntrack' },
  { command: 'sysctl', from: 'procps' },
  { command: 'curl', from: 'curl' },
];

const TUNNEL: readonly Command[] = [
  ...HOSTS,
  { command: 'wg', from: 'wireguard-tools' },
  { command: 'wireguard-go', from: 'wireguard-go' },
];

const DNS: readonly Command[] = [
  ...HOSTS,
  { command: 'docker', from: 'docker.io' },
  { command: 'dig', from: 'bind9-dnsutils' },
  { command: 'dnsmasq', from: 'dnsmasq-base' },
];

const IMAGES: readonly Command[] = [
  ...HOSTS,
  { command: 'docker', from: 'docker.io' },
  { command: 'docker-registry', from: 'docker-registry' },
];

const FIREWALLS: readonly Command[] = [
  ...HOSTS,
  { command: 'ufw', from: 'ufw' },
  { command: 'firewalld', from: 'firewalld' },
  { command: 'dbus-daemon', from: 'dbus-daemon' },
];

const SHELLS: readonly Command[] = [
  { command: 'bash', from: 'bash' },
  { command: 'zsh', from: 'zsh' },
  { command: 'fish', from: 'fish' },
];

const SSH: readonly Command[] = [
  ...HOSTS,
  { command: 'ssh', from: 'openssh-client' },
  { command: 'ssh-keygen', from: 'openssh-client' },
  { command: 'sshd', from: 'openssh-server' },
  { command: 'sudo', from: 'sudo' },
];

const PACKAGING: readonly Command[] = [
  { command: 'dpkg', from: 'dpkg' },
  { command: 'dpkg-deb', from: 'dpkg' },
  { command: 'man', from: 'man-db' },
];

/** The libraries that the arm64 executable loads, and their Debian packages. */
const ARM64_LIBRARIES: Readonly<Record<string, string>> = {
  '/usr/aarch64-linux-gnu/lib/libc.so.6': 'libc6-arm64-cross',
  '/usr/aarch64-linux-gnu/lib/libstdc++.so.6': 'libstdc++6-arm64-cross',
  '/usr/aarch64-linux-gnu/lib/libatomic.so.1': 'libatomic1-arm64-cross',
};

/** What is asked about the machine; a parameter so that the rules can be tested. */
export interface Machine {
  readonly isRoot: () => boolean;
  readonly isGlibcLinux: () => boolean;
  readonly hasCommand: (name: string) => boolean;
  readonly hasFile: (path: string) => boolean;
  readonly hasCommit: (commit: string) => boolean;
  readonly canMakeNamespaces: () => boolean;
  readonly canRunContainers: () => boolean;
  readonly hasCurrentCompose: () => boolean;
  readonly canReachRegistry: () => boolean;
}

/** Looks up one of our dependencies with an empty cache, because npm answers from its cache when it is offline. */
function canReachRegistry(): boolean {
  const cache = mkdtempSync(join(tmpdir(), 'swarmd-npm-cache-'));
  try {
    const flags = ['--cache', cache, '--fetch-retries=1', '--fetch-retry-mintimeout=1000'];
    return spawnSync('npm', ['view', 'commander', 'version', ...flags], { timeout: 60_000 }).status === 0;
  } finally {
    rmSync(cache, { recursive: true, force: true });
  }
}

/** Whether a test that this machine cannot run is a failure, as in CI. */
export function isEverythingRequired(): boolean {
  return process.env['SWARMD_TEST_REQUIRE'] === 'all';
}

const ENGINE_PROBE = 'test/support/engine-probe.ts';
let runsContainers: boolean | undefined;

/** Where every test must run there is nothing to decide, and the tests' own failures say more. */
function canRunContainers(): boolean {
  runsContainers ??=
    isEverythingRequired() ||
    spawnSync(process.execPath, [ENGINE_PROBE], { cwd: projectRoot, timeout: 120_000 }).status === 0;
  return runsContainers;
}

/** conda-forge's build does not know its version, so only one that is known to be older is rejected. */
function hasCurrentCompose(): boolean {
  const { status, stdout } = spawnSync('docker-compose', ['version'], { encoding: 'utf8' });
  return status === 0 && !/compose version v?[1-4]\./i.test(stdout);
}

/** The machine this runs on. */
export const thisMachine: Machine = {
  isRoot: () => process.getuid?.() === 0,
  isGlibcLinux: () => process.platform === 'linux' && spawnSync('getconf', ['GNU_LIBC_VERSION']).status === 0,
  hasCommand: (name) =>
    [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'].some((directory) => {
      try {
        accessSync(join(directory, name), constants.X_OK);
        return true;
      } catch {
        return false;
      }
    }),
  hasFile: existsSync,
  hasCommit: (commit) =>
    spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: projectRoot }).status === 0,
  canMakeNamespaces: () => spawnSync('unshare', ['--net', '--mount', 'true']).status === 0,
  canRunContainers,
  hasCurrentCompose,
  canReachRegistry,
};

/** Returns what a machine lacks and how to get it, one line each. */
type Check = (machine: Machine) => string[];

function condition(holds: (machine: Machine) => boolean, advice: string): Check {
  return (machine) => (holds(machine) ? [] : [advice]);
}

function installAdvice(missing: readonly (readonly [name: string, from: string])[]): string[] {
  if (missing.length === 0) return [];
  const packages = [...new Set(missing.map(([, from]) => from))].join(' ');
  return [`${missing.map(([name]) => name).join(', ')}: apt-get install ${packages}`];
}

function commands(list: readonly Command[]): Check {
  return (machine) =>
    installAdvice(
      list.filter(({ command }) => !machine.hasCommand(command)).map(({ command, from }) => [command, from]),
    );
}

const root = condition((machine) => machine.isRoot(), 'the rights of root: run it as root');
const namespaces = condition(
  (machine) => machine.canMakeNamespaces(),
  'the right to make namespaces and mounts: run it on a machine of its own or in a privileged container',
);
const containers = condition(
  (machine) => machine.canRunContainers(),
  `an engine that can run containers: \`node ${ENGINE_PROBE}\` shows why this one cannot`,
);
const arm64Libraries: Check = (machine) =>
  installAdvice(Object.entries(ARM64_LIBRARIES).filter(([path]) => !machine.hasFile(path)));

/** The checks of each need, in order. */
const checks = {
  none: [],
  binary: [condition((machine) => machine.isGlibcLinux(), 'Linux with glibc, which the executable runs on')],
  shells: [commands(SHELLS)],
  git: [commands([{ command: 'git', from: 'git' }])],
  docker: [commands([{ command: 'docker', from: 'docker.io' }])],
  packaging: [commands(PACKAGING)],
  chromium: [commands([{ command: 'chromium-headless-shell', from: 'chromium-headless-shell' }])],
  haproxy: [commands([{ command: 'haproxy', from: 'haproxy' }])],
  pebble: [
    commands([
      { command: 'pebble', from: 'pebble' },
      { command: 'curl', from: 'curl' },
    ]),
  ],
  lego: [
    commands([
      { command: 'lego', from: 'lego' },
      { command: 'knotd', from: 'knot' },
      { command: 'dig', from: 'bind9-dnsutils' },
      { command: 'ip', from: 'iproute2' },
    ]),
  ],
  nginx: [commands([{ command: 'nginx', from: 'nginx' }])],
  root: [root],
  mounts: [root, namespaces],
  engine: [root, commands(ENGINE), namespaces, containers],
  hosts: [root, commands(HOSTS), namespaces, containers],
  tunnel: [root, commands(TUNNEL), namespaces, containers],
  dns: [root, commands(DNS), namespaces, containers],
  images: [root, commands(IMAGES), namespaces, containers],
  firewalls: [root, commands(FIREWALLS), namespaces, containers],
  ssh: [root, commands(SSH), namespaces, containers],
  ansible: [
    commands([{ command: 'ansible-playbook', from: 'ansible' }]),
    condition(
      (machine) => machine.hasFile('/usr/lib/python3/dist-packages/docker'),
      "Docker's Python library: apt-get install python3-docker",
    ),
  ],
  traefik: [
    condition(
      (machine) => machine.hasCommand('traefik'),
      'traefik: export PATH="$(.ci/fetch-conda traefik 3):$PATH"',
    ),
  ],
  kubectl: [
    condition(
      (machine) => machine.hasCommand('kubectl'),
      'kubectl: export PATH="$(.ci/fetch-conda kubectl 1.34 kubernetes-client):$PATH"',
    ),
  ],
  helm: [
    condition(
      (machine) => machine.hasCommand('helm'),
      'helm: export PATH="$(.ci/fetch-conda helm 4 kubernetes-helm):$PATH"',
    ),
  ],
  compose: [
    condition(
      (machine) => machine.hasCurrentCompose(),
      'docker-compose 5: export PATH="$(.ci/fetch-conda docker-compose 5):$PATH"',
    ),
  ],
  buildx: [
    condition(
      (machine) => machine.hasCommand('docker-buildx'),
      'buildx: export PATH="$(.ci/fetch-conda docker-buildx 0):$PATH"',
    ),
  ],
  restic: [
    root,
    namespaces,
    commands([
      { command: 'python3', from: 'python3' },
      { command: 'busybox', from: 'busybox-static' },
    ]),
    condition(
      (machine) => machine.hasCommand('restic'),
      'restic 0.18: export PATH="$(.ci/fetch-conda restic 0.18):$PATH"',
    ),
  ],
  s3: [
    condition(
      (machine) => machine.hasCommand('weed'),
      'SeaweedFS: export PATH="$(.ci/fetch-conda weed 4 seaweedfs):$PATH"',
    ),
  ],
  xfs: [
    commands([{ command: 'mkfs.xfs', from: 'xfsprogs' }]),
    condition((machine) => machine.hasFile('/dev/loop-control'), 'loop devices: modprobe loop'),
  ],
  btrfs: [commands([{ command: 'mkfs.btrfs', from: 'btrfs-progs' }])],
  postgres: [
    condition(
      (machine) => machine.hasFile(`${POSTGRES_HOME}/bin/postgres`),
      'PostgreSQL 15: apt-get install postgresql-15',
    ),
  ],
  arm64: [commands([{ command: 'qemu-aarch64-static', from: 'qemu-user-static' }]), arm64Libraries],
  release: [
    commands([{ command: 'git', from: 'git' }]),
    ...Object.values(RELEASE_COMMITS).map((commit) =>
      condition(
        (machine) => machine.hasCommit(commit),
        `commit ${commit} in the git history: use a full clone, or git fetch --unshallow`,
      ),
    ),
  ],
  registry: [
    condition(
      (machine) => machine.canReachRegistry(),
      'an npm registry: check that `npm view commander` works',
    ),
  ],
} satisfies Record<string, readonly Check[]>;

export type Need = keyof typeof checks;
export const needNames = Object.keys(checks) as readonly Need[];

/** What `machine` lacks for `need`, from the first check that fails; empty when it has everything. */
export function missingFor(need: Need, machine: Machine): string[] {
  for (const check of checks[need]) {
    const missing = check(machine);
    if (missing.length > 0) return missing;
  }
  return [];
}

/** The `skip` option of a single test with this need. */
export function skipWithout(need: Need): string | false {
  const [missing] = isEverythingRequired() ? [] : missingFor(need, thisMachine);
  return missing !== undefined && `needs ${missing}`;
}

/** The needs that the header of a test file lists, sorted. Throws on an unknown word. */
export function needsOf(path: string, text: string): Need[] {
  const words = [...text.matchAll(/^ ?\*? ?(?:\/\*\*)? ?@needs ([^*\n]+)/gm)].flatMap(
    ([, list = '']) => list.match(/[^\s,]+/g) ?? [],
  );
  return [...new Set(words)].toSorted().map((word) => {
    const need = needNames.find((name) => name === word);
    if (need === undefined)
      throw new Error(`${path}: invalid need "${word}"; must be one of ${needNames.join(', ')}`);
    return need;
  });
}
