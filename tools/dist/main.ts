/** `npm run dist`: builds the files of a release. `npm run dist -- --help` lists the options. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { bundle } from './bundle.ts';
import { componentsOf } from './components.ts';
import { buildDeb } from './deb.ts';
import { checksumsOf, licensesOf, sbomOf } from './documents.ts';
import { buildExecutable } from './executable.ts';
import { type Architecture, architectures, readManifest, root } from './project.ts';

interface Options {
  readonly arch?: Architecture;
  readonly only?: 'binary';
  readonly version: string;
  readonly out: string;
}

function parseVersion(text: string): string {
  if (/^\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?$/.test(text)) return text;
  throw new InvalidArgumentError('Expected a semantic version such as 1.2.3 or 1.2.3-rc.1.');
}

async function build({ arch, only, version, out }: Options): Promise<void> {
  mkdirSync(out, { recursive: true });
  const written: string[] = [];
  const record = (path: string): string => {
    console.log(path);
    written.push(path);
    return path;
  };
  const write = (name: string, text: string): void => writeFileSync(record(resolve(out, name)), text);
  const code = await bundle();
  const targets = arch === undefined ? architectures : [arch];
  const binaries = new Map(
    targets.map((one) => [one, record(buildExecutable(code, { arch: one, version, out }))]),
  );
  if (only === 'binary') return;
  const licenses = licensesOf(targets.flatMap((one) => componentsOf(code, one)));
  write('LICENSES.txt', licenses);
  for (const [one, binary] of binaries) {
    write(`swarmd-linux-${one}.cdx.json`, sbomOf(binary, version, componentsOf(code, one)));
    record(await buildDeb({ binary, arch: one, version, licenses, out }));
  }
  write('SHA256SUMS', checksumsOf(written));
}

await build(
  new Command('npm run dist --')
    .addOption(new Option('--arch <name>', 'one architecture (default: all)').choices(architectures))
    .addOption(new Option('--only <part>', 'the executables alone').choices(['binary']))
    .option('--version <version>', 'version to build as', parseVersion, readManifest(root).version)
    .option('--out <directory>', 'where to write', join(root, 'dist'))
    .parse()
    .opts<Options>(),
);
