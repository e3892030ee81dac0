/** The hosts of a test bed reach no registry or mirror, so the Dockerfile gets a base image that has its packages. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import { debianArchive } from '../downloads.ts';

export async function makeBaseImage(node: EngineNode, dockerfile: string): Promise<void> {
  const [, image = '', suite = '', packages = ''] =
    /^FROM (debian:(\w+)\S*).*^ARG PACKAGES="(.+?)"/ms.exec(readFileSync(dockerfile, 'utf8')) ??
    assert.fail(`${dockerfile} names no Debian release and packages`);
  await node.docker('import', await debianArchive(suite, packages), image);
}
