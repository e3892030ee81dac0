/** Builds one single executable: Node of the target architecture, with the bundle and its files as assets. */
import { execFileSync } from 'node:child_process';
import {
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { DASHBOARD_BUNDLE } from '../../src/system/dashboard-bundle.ts';
import { addons } from './addons.ts';
import { addonAsset, codeAsset } from './assets.ts';
import type { Bundle } from './bundle.ts';
import { packageDirectory } from './platform-packages.ts';
import { programFiles } from './program-files.ts';
import { type Architecture, root } from './project.ts';

/**
 * Flags of Node in the executable. Without this one, V8 marks the whole heap after every few dozen megabytes of
 * short-lived buffers, which takes about 40% of the CPU time of an image's transfer.
 */
const NODE_FLAGS: readonly string[] = ['--external-memory-accounted-in-global-limit'];

/** What to build. `out` is a directory. */
export interface Target {
  readonly arch: Architecture;
  readonly version: string;
  readonly out: string;
}

const nodeOf = (arch: string): string => join(packageDirectory(`node-linux-${arch}`), 'bin/node');

function assetsOf(bundle: Bundle, { arch, version }: Target): Map<string, string | Buffer> {
  const assets = new Map<string, string | Buffer>([
    // src/host/remote/binary.ts finds this text to read the version of an executable that it cannot run.
    ['package.json', JSON.stringify({ name: 'swarmd', version })],
    ['loader.js', bundle.loader],
    [DASHBOARD_BUNDLE, bundle.dashboard],
  ]);
  for (const [name, code] of bundle.chunks) assets.set(codeAsset(name), code);
  for (const path of programFiles()) assets.set(path, readFileSync(join(root, path)));
  for (const addon of addons) {
    const file = addon.file(arch);
    if (file !== null)
      assets.set(addonAsset(addon.name), readFileSync(join(packageDirectory(file[0]), file[1])));
  }
  return assets;
}

/** Writes `swarmd-linux-ARCH` and returns its path. */
export function buildExecutable(bundle: Bundle, target: Target): string {
  const path = resolve(target.out, `swarmd-linux-${target.arch}`);
  const work = mkdtempSync(`${path}.`);
  try {
    for (const [name, content] of assetsOf(bundle, target)) {
      mkdirSync(dirname(join(work, name)), { recursive: true });
      writeFileSync(join(work, name), content);
    }
    const node = nodeOf(target.arch);
    if (process.platform === 'linux' && target.arch === process.arch) {
      const script = join(import.meta.dirname, 'code-cache.ts');
      execFileSync(node, [...NODE_FLAGS, script, work, ...bundle.chunks.keys()], { env: {} });
    }
    const names = globSync('**', { cwd: work }).filter((name) => statSync(join(work, name)).isFile());
    const config = {
      main: 'loader.js',
      output: 'swarmd',
      executable: node,
      disableExperimentalSEAWarning: true,
      // Without `--`, Node would take `service create --env-file` for its own flag.
      execArgv: [...NODE_FLAGS, '--'],
      // NODE_OPTIONS is meant for the user's own programs.
      execArgvExtension: 'none',
      assets: Object.fromEntries(names.toSorted().map((name) => [name, name])),
    };
    writeFileSync(join(work, 'sea.json'), JSON.stringify(config));
    execFileSync(process.execPath, ['--build-sea', 'sea.json'], { cwd: work, stdio: 'pipe' });
    renameSync(join(work, 'swarmd'), path);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  return path;
}
