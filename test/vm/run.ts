/**
 * `npm run test:vm`: runs scenario.sh on an emulated host with systemd and cgroup v2. It is too slow for CI.
 *
 * The host comes from a tool outside the project, with two commands: `build DIRECTORY` creates the machine, and
 * `run DIRECTORY PAYLOAD` boots it, runs PAYLOAD/run at every boot and prints its output.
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

const command = new Command('npm run test:vm --')
  .option('--tool <path>', 'the tool that builds and boots the host', join(projectRoot, '../shared/tools/vm'))
  .option('--machine <directory>', 'where the host is kept between runs', '/var/cache/swarmd-test-vm')
  .parse();
const { tool, machine } = command.opts<{ tool: string; machine: string }>();
if (!existsSync(tool)) command.error(`${tool} does not exist; name the tool with --tool`);
if (process.getuid?.() !== 0) command.error('building the host needs root');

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
  const host = spawn(tool, ['run', machine, payload], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  let hasPassed = false;
  for await (const line of createInterface({ input: host.stdout })) {
    console.log(line);
    hasPassed ||= line.trim() === 'all checks passed';
  }
  return hasPassed;
}

if (!existsSync(join(machine, 'root.img'))) execFileSync(tool, ['build', machine], { stdio: 'inherit' });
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
