/** The hosts of a test bed reach no registry or mirror, so the Dockerfile gets a base image that has its packages. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import { execChecked } from '../../e2e/lib/processes.ts';

export async function makeBaseImage(node: EngineNode, dockerfile: string): Promise<void> {
  const [, image = '', suite = '', packages = ''] =
    /^FROM (debian:(\w+)\S*).*^ARG PACKAGES="(.+?)"/ms.exec(readFileSync(dockerfile, 'utf8')) ??
    assert.fail(`${dockerfile} names no Debian release and packages`);
  const cache = process.env['SWARMD_CI_CACHE'] || join(homedir(), '.cache/swarmd-ci');
  const archive = join(cache, `${suite}-${hash('sha256', packages).slice(0, 12)}.tar`);
  if (!existsSync(archive)) {
    mkdirSync(cache, { recursive: true });
    const flags = ['--variant=apt', '--format=tar', `--include=${packages}`];
    const offline = '--customize-hook=rm "$1/etc/apt/sources.list"';
    await execChecked(['mmdebstrap', ...flags, offline, suite, `${archive}.partial`], {
      timeoutMs: 1_200_000,
    });
    renameSync(`${archive}.partial`, archive);
  }
  await node.docker('import', archive, image);
}
