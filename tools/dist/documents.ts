/** The texts that accompany the executables: SBOM, licences and checksums. */
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Component } from './components.ts';
import { readManifest, root } from './project.ts';

const sha256 = (path: string): string => hash('sha256', readFileSync(path));

/** The SBOM of the executable at `path`, as CycloneDX 1.6 JSON. */
export function sbomOf(path: string, version: string, components: readonly Component[]): string {
  const bom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: {
      component: {
        type: 'application',
        'bom-ref': 'swarmd',
        name: 'swarmd',
        version,
        licenses: [{ expression: readManifest(root).license }],
        hashes: [{ alg: 'SHA-256', content: sha256(path) }],
      },
    },
    components: components.map(({ name, version, purl, license }) => ({
      type: name === 'node' ? 'platform' : 'library',
      'bom-ref': purl,
      name,
      version,
      purl,
      licenses: [{ expression: license }],
    })),
    dependencies: [{ ref: 'swarmd', dependsOn: components.map(({ purl }) => purl) }],
  };
  return `${JSON.stringify(bom, null, 2)}\n`;
}

/** swarmd's notice and licence, then that of each component. */
export function licensesOf(components: readonly Component[]): string {
  const section = (title: string, text: string): string =>
    `${title}\n${'='.repeat(title.length)}\n\n${text}\n`;
  const sections = components.map(({ name, version, license, licenseText }) =>
    section(
      `${name} ${version} (${license})`,
      licenseText || `The package states ${license} and has no licence file.`,
    ),
  );
  const texts = ['NOTICE', 'LICENSE'].map((name) => readFileSync(join(root, name), 'utf8').trim());
  const own = section('swarmd', texts.join('\n\n'));
  return [own, ...new Set(sections)].join('\n');
}

/** Checksums of files of one directory, as `sha256sum --check` reads them. */
export function checksumsOf(paths: readonly string[]): string {
  return paths.map((path) => `${sha256(path)}  ${basename(path)}\n`).join('');
}
