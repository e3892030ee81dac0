/** What is inside an executable, found from the files that went into it: the source of the SBOM and the licence file. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { addons } from './addons.ts';
import type { Bundle } from './bundle.ts';
import { packageDirectory } from './platform-packages.ts';
import { type Architecture, readManifest } from './project.ts';

/** Third-party software in the executable. */
export interface Component {
  readonly name: string;
  readonly version: string;
  /** Package URL, by which scanners look up vulnerabilities. */
  readonly purl: string;
  /** SPDX expression. */
  readonly license: string;
  /** The licence and notice files that it ships, or else the licence in its README; empty if it has neither. */
  readonly licenseText: string;
}

const PACKAGE_DIRECTORY = /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/;
const LICENSE_FILE = /^(licen[cs]e|copying|notice)/i;
const README_LICENSE =
  /^(?:#+ Licen[cs]e|Licen[cs]e\n[-=]+)\n([^]*?Permission is hereby granted[^]*?SOFTWARE\.)$/m;

/** Some packages have the text of the MIT licence only in their README. */
function licenseInReadme(directory: string): string {
  const path = join(directory, 'README.md');
  return existsSync(path) ? (README_LICENSE.exec(readFileSync(path, 'utf8'))?.[1]?.trim() ?? '') : '';
}

function licenseTextOf(directory: string): string {
  return readdirSync(directory)
    .filter((name) => LICENSE_FILE.test(name))
    .toSorted()
    .map((name) => readFileSync(join(directory, name), 'utf8').trim())
    .join('\n\n');
}

function npmComponent(directory: string): Component {
  const { name, version, license = readManifest(directory).licenses?.[0]?.type } = readManifest(directory);
  if (license === undefined) throw new Error(`${name}@${version} states no licence`);
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  return {
    name,
    version,
    purl,
    license,
    licenseText: licenseTextOf(directory) || licenseInReadme(directory),
  };
}

/** Node's licence file covers the libraries that are linked into it. */
function nodeComponent(arch: Architecture): Component {
  const node = npmComponent(packageDirectory(`node-linux-${arch}`));
  return { ...node, name: 'node', purl: `pkg:generic/node@${node.version}` };
}

/** LevelDB and Snappy are compiled into the addon of classic-level, which ships their source. */
function levelComponents(): Component[] {
  const deps = join(packageDirectory('classic-level'), 'deps');
  const [leveldb = ''] = readdirSync(join(deps, 'leveldb')).filter((name) => name.startsWith('leveldb-'));
  const snappyHeader = readFileSync(join(deps, 'snappy/linux/snappy-stubs-public.h'), 'utf8');
  const snappyVersion = snappyHeader.match(/(?<=#define SNAPPY_(?:MAJOR|MINOR|PATCHLEVEL) )\d+/g) ?? [];
  const component = (name: string, version: string, directory: string): Component => ({
    name,
    version,
    purl: `pkg:github/google/${name}@${version}`,
    license: 'BSD-3-Clause',
    licenseText: licenseTextOf(join(deps, name, directory)),
  });
  return [
    component('leveldb', leveldb.slice('leveldb-'.length), leveldb),
    component('snappy', snappyVersion.join('.'), 'snappy'),
  ];
}

/** The components of the executable for `arch`, sorted by name. */
export function componentsOf(bundle: Bundle, arch: Architecture): Component[] {
  const directories = new Set([
    ...[...bundle.inputs].flatMap((path) => PACKAGE_DIRECTORY.exec(path) ?? []),
    ...addons.flatMap((addon) => addon.file(arch)?.[0] ?? []).map(packageDirectory),
  ]);
  const all = [nodeComponent(arch), ...levelComponents(), ...[...directories].map(npmComponent)];
  const unique = new Map(all.map((component) => [component.purl, component]));
  return [...unique.values()].toSorted((a, b) => a.name.localeCompare(b.name, 'en'));
}
