/**
 * `npm run dist -- [--arch x64|arm64] [--only binary] [--version X.Y.Z] [--out DIRECTORY]`: builds what is released.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { bundle } from './bundle.ts';
import { buildExecutable } from './executable.ts';
import { type Architecture, architectures, readManifest, root } from './project.ts';

interface Options {
  readonly arch?: Architecture;
  readonly only?: 'binary';
  readonly version: string;
  readonly out: string;
}

const { arch, version, out } = new Command('npm run dist --')
  .addOption(new Option('--arch <name>', 'one architecture (default: all)').choices(architectures))
  .addOption(new Option('--only <part>', 'the executables alone').choices(['binary']))
  .option('--version <version>', 'version to build as', readManifest(root).version)
  .option('--out <directory>', 'where to write', join(root, 'dist'))
  .parse()
  .opts<Options>();

mkdirSync(out, { recursive: true });
const code = await bundle();
for (const one of arch === undefined ? architectures : [arch])
  console.log(buildExecutable(code, { arch: one, version, out }));
