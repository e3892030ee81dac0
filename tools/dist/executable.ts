/** Builds one single executable: Node of the target architecture, with the bundle and its files as assets. */
import { execFileSync } from 'node:child_process';
import {
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { DASHBOARD_BUNDLE } from '../../src/system/dashboard-bundle.ts';
import { addons } from './addons.ts';
import { addonAsset, CHUNK_INDEX_ASSET, type ChunkIndex, CHUNKS_ASSET } from './assets.ts';
import type { Bundle } from './bundle.ts';
import { packageDirectory } from './platform-packages.ts';
import { programFiles } from './program-files.ts';
import { type Architecture, root } from './project.ts';

/** What to build. `out` is a directory. */
export interface Target {
  readonly arch: Architecture;
  readonly version: string;
  readonly out: string;
}

const nodeOf = (arch: string): string => join(packageDirectory(`node-linux-${arch}`), 'bin/node');

/** V8's code cache by chunk name; none for an architecture that this machine cannot run. */
function codeCaches({ chunks, compiledAhead }: Bundle, arch: Architecture): Map<string, Buffer> {
  if (process.platform !== 'linux' || arch !== process.arch) return new Map();
  using work = mkdtempDisposableSync(join(tmpdir(), 'swarmd-chunks-'));
  for (const [name, code] of chunks) writeFileSync(join(work.path, name), code);
  execFileSync(nodeOf(arch), [join(import.meta.dirname, 'code-cache.ts'), work.path, ...compiledAhead], {
    env: {},
  });
  return new Map([...chunks.keys()].map((name) => [name, readFileSync(join(work.path, `${name}.cache`))]));
}

function chunkAssets({ chunks }: Bundle, caches: ReadonlyMap<string, Buffer>): [string, string | Buffer][] {
  const parts: Buffer[] = [];
  let bytes = 0;
  const append = (part: Buffer = Buffer.alloc(0)): number => {
    parts.push(part);
    return (bytes += part.length);
  };
  const index: ChunkIndex = Object.fromEntries(
    [...chunks].map(([name, code]) => [name, [bytes, append(Buffer.from(code)), append(caches.get(name))]]),
  );
  return [
    [CHUNKS_ASSET, Buffer.concat(parts)],
    [CHUNK_INDEX_ASSET, JSON.stringify(index)],
  ];
}

function assetsOf(bundle: Bundle, { arch, version }: Target): Map<string, string | Buffer> {
  const assets = new Map<string, string | Buffer>([
    // src/host/remote/binary.ts finds this text to read the version of an executable that it cannot run.
    ['package.json', JSON.stringify({ name: 'swarmd', version })],
    ['loader.js', bundle.loader],
    [DASHBOARD_BUNDLE, bundle.dashboard],
    ...chunkAssets(bundle, codeCaches(bundle, arch)),
  ]);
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
    const names = globSync('**', { cwd: work }).filter((name) => statSync(join(work, name)).isFile());
    const config = {
      main: 'loader.js',
      output: 'swarmd',
      executable: nodeOf(target.arch),
      disableExperimentalSEAWarning: true,
      // Without `--`, Node would take `service create --env-file` for its own flag.
      // A flag of V8 here would make it reject the code cache of Node's own modules.
      execArgv: ['--'],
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
