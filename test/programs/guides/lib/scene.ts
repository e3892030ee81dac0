/** The machines of a guide. They know each other by name, and root on each reaches the others by ssh. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { projectRoot } from '../../../../tools/imports/check.ts';
import { signalHost } from '../../../e2e/lib/cleanup.ts';
import { Engine } from '../../../e2e/lib/engine.ts';
import { Host, type TestBed } from '../../../e2e/lib/hosts.ts';
import type { ExecResult } from '../../../e2e/lib/processes.ts';
import { setUpSsh } from '../../../e2e/lib/ssh-hosts.ts';
import { builtBinary } from '../../../support/swarmd-command.ts';
import { REGISTRY_FLAGS } from './registry.ts';

const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** A host with an engine, a stand-in for systemd, and the executable in root's home directory. */
export class Machine {
  readonly name: string;
  readonly host: Host;
  readonly engine: Engine;
  readonly home: string;

  constructor(name: string, host: Host) {
    this.name = name;
    this.host = host;
    // Linux shares the processors among sessions. In the test's own session, all engines would have one share.
    this.engine = new Engine(new Host(host, host.command(['setsid'])), REGISTRY_FLAGS);
    this.home = join(host.directory, 'home/root');
  }

  /** Runs a script as root. As in one shell, the directory and exported variables last until the next. */
  async exec(script: string, input = ''): Promise<ExecResult> {
    const state = join(this.host.directory, 'shell');
    const resume = `cd; [ ! -f ${state} ] || . ${state}; cd "$PWD"; trap 'export -p >${state}' EXIT`;
    return await this.execInNewShell(`${resume}\n${script}`, input);
  }

  /** Runs a script as root, independently of all others. */
  async execInNewShell(script: string, input = ''): Promise<ExecResult> {
    const env = ['env', '-i', `PATH=${PATH}`, `HOME=${this.home}`, 'USER=root', 'LANG=C.UTF-8'];
    const shell = ['bash', '--norc', '-c', script];
    return await this.host.exec(['setsid', '--wait', ...env, ...shell], { input, timeoutMs: 300_000 });
  }

  /** Runs a script that must succeed, and returns its trimmed standard output. */
  async sh(script: string, input?: string): Promise<string> {
    const { code, stdout, stderr } = await this.exec(`set -e\n${script}`, input);
    assert.equal(code, 0, `${this.name}$ ${script}\n${stdout}${stderr}`);
    return stdout.trim();
  }

  async write(path: string, text: string): Promise<void> {
    await this.sh(`mkdir -p "$(dirname ${path})"; cat >${path}`, text);
  }

  /** A power cut from which the machine does not return. */
  async die(): Promise<void> {
    const network = await this.sh('ip link set eth0 down; readlink /proc/self/ns/net');
    signalHost(network, this.host.directory, 'SIGKILL');
  }
}

export class Scene {
  readonly bed: TestBed;
  readonly machines: readonly Machine[];
  /** What the page's commands have printed so far, in order. */
  readonly outputs: string[] = [];

  constructor(bed: TestBed, names: readonly string[]) {
    this.bed = bed;
    this.machines = bed.hosts.map((host, index) => new Machine(names[index] as string, host));
  }

  get servers(): Machine[] {
    return this.machines.filter(({ name }) => !name.startsWith('laptop'));
  }

  on(name: string): Machine {
    return this.machines.find((one) => one.name === name) ?? assert.fail(`the setup has no ${name}`);
  }

  /** Runs a script on server1. */
  async sh(script: string, input?: string): Promise<string> {
    return await this.on('server1').sh(script, input);
  }

  /** The first group of `pattern` in the latest output that matches. */
  printed(pattern: RegExp): string {
    const output = this.outputs.findLast((one) => pattern.test(one)) ?? '';
    return pattern.exec(output)?.[1] ?? assert.fail(`no command has printed ${pattern}`);
  }

  /** Makes a name resolve on every machine; by default to the bed's router, where outside services run. */
  async addName(name: string, address = this.bed.router.address): Promise<void> {
    await Promise.all(this.machines.map((one) => one.sh(`echo '${address} ${name}' >>/etc/hosts`)));
  }

  /** Creates a cluster on server1, and adds the other servers as managers, up to `size` nodes. */
  async createCluster(size = this.servers.length): Promise<void> {
    await this.sh('~/swarmd-linux-x64 install; swarmd init');
    for (const { name } of this.servers.slice(1, size))
      await this.sh(`swarmd node add --manager ssh://root@${name}`);
  }

  /** Connects the machines, gives each the executable, and starts the servers' engines. */
  async start(): Promise<void> {
    await this.connect();
    await Promise.all(
      this.machines.map(async (machine) => {
        const isServer = this.servers.includes(machine);
        await machine.sh(`cp ${builtBinary()} ${isServer ? 'swarmd-linux-x64' : '/usr/local/bin/swarmd'}`);
        if (isServer) await machine.engine.start();
      }),
    );
  }

  async connect(): Promise<void> {
    await setUpSsh(this.bed);
    await Promise.all(this.machines.map((machine) => this.#prepare(machine)));
  }

  async #prepare(machine: Machine): Promise<void> {
    const names = this.machines.map(({ name, host }) => `${host.address} ${name}`);
    const aliases = this.machines.map(({ name, host }) => `Host ${name}\nHostKeyAlias ${host.address}`);
    await machine.sh(`
      hostname ${machine.name}
      echo '${names.join('\n')}' >>/etc/hosts
      mkdir -p .ssh /usr/local/bin /run/systemd/system
      echo '${aliases.join('\n')}' | cat ${this.bed.client.directory}/ssh_config - >.ssh/config
      install ${projectRoot}/test/support/install/systemctl /usr/local/bin
      ln -s ${machine.engine.socketPath} /run/docker.sock`);
  }
}
