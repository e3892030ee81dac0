/**
 * `npm run test:slow -- vm`: runs scenario.sh on the emulated host of machine.ts. It is too slow for CI.
 * The host is stopped after VM_SECONDS, by default an hour.
 *
 * `--tool` names a program that provides another host. It has two commands: `build DIRECTORY` creates root.img
 * there, and `run DIRECTORY PAYLOAD` boots it, runs PAYLOAD/run at every boot and prints its output.
 */
import { execFileSync, spawn } from 'node:child_process';
import { copyFileSync, existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Command } from 'commander';
import { version } from '../../src/system/program.ts';
import { buildDeb } from '../../tools/dist/deb.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { thisMachine } from '../support/needs.ts';
import { buildMachine, prepareBoot, TOOLS } from './machine.ts';

const command = new Command('npm run test:slow -- vm')
  .option('--tool <path>', 'a program that builds and boots another host')
  .option('--machine <directory>', 'where the host is kept between runs', '/var/cache/swarmd-test-vm')
  .parse();
const { tool, machine } = command.opts<{ tool?: string; machine: string }>();
if (process.getuid?.() !== 0) command.error('building the host needs root');
if (tool === undefined) {
  if (process.arch !== 'x64') command.error('building the host needs an x64 machine');
  const missing = Object.entries(TOOLS).flatMap(([name, from]) =>
    thisMachine.hasCommand(name) ? [] : [from],
  );
  if (missing.length > 0)
    command.error(`programs are missing; run: .ci/install-packages ${missing.join(' ')}`);
} else if (!existsSync(tool)) command.error(`${tool} does not exist`);

/** Builds the project as `asVersion` into `payload`: the executable as `name`, and its package beside it. */
async function build(payload: string, asVersion: string, name: string): Promise<void> {
  const flags = ['--arch', 'x64', '--only', 'binary', '--version', asVersion, '--out', payload];
  execFileSync(process.execPath, [join(projectRoot, 'tools/dist/main.ts'), ...flags], { stdio: 'inherit' });
  const binary = join(payload, name);
  renameSync(join(payload, 'swarmd-linux-x64'), binary);
  const deb = await buildDeb({ binary, arch: 'x64', version: asVersion, licenses: '', out: payload });
  renameSync(deb, `${binary}.deb`);
}

async function passes(payload: string): Promise<boolean> {
  const env = { VM_SECONDS: '3600', ...process.env };
  const argv = tool === undefined ? await prepareBoot(machine, payload) : [tool, 'run', machine, payload];
  const host = spawn('timeout', ['--foreground', '--verbose', env.VM_SECONDS, ...argv], {
    cwd: tool === undefined ? machine : undefined,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let hasPassed = false;
  for await (const line of createInterface({ input: host.stdout })) {
    console.log(line);
    hasPassed ||= line.trim() === 'all checks passed';
  }
  return hasPassed;
}

if (tool === undefined) await buildMachine(machine);
else if (!existsSync(join(machine, 'root.img'))) execFileSync(tool, ['build', machine], { stdio: 'inherit' });
const payload = mkdtempSync(join(tmpdir(), 'swarmd-vm-'));
try {
  await build(payload, `${version}-previous`, 'old');
  await build(payload, version, 'new');
  copyFileSync(join(import.meta.dirname, 'scenario.sh'), join(payload, 'run'));
  if (!(await passes(payload))) {
    console.error(`The scenario failed. The host's console is in ${join(machine, 'console.log')}.`);
    process.exitCode = 1;
  }
} finally {
  rmSync(payload, { recursive: true, force: true });
}
