/** Certificates for the outside services of a guide. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createRouteAuthority, issueHostCertificate } from '../../../../src/pki/route-authority.ts';
import { waitFor } from '../../../support/wait.ts';
import type { Scene } from './scene.ts';

export async function trust({ machines }: Scene, rootPem: string): Promise<void> {
  await Promise.all(
    machines.map((one) => one.sh('cat >>/etc/ssl/certs/ca-certificates.crt', `${rootPem}\n`)),
  );
}

/** Gives the bed's router a name that all machines trust. Returns a file with its certificate and key. */
export async function addTrustedName(scene: Scene, name: string): Promise<string> {
  const authority = await createRouteAuthority(name, Date.now());
  const { certificatePem, privateKeyPem } = await issueHostCertificate(authority, name, Date.now());
  const file = join(scene.bed.router.directory, `${name}.pem`);
  writeFileSync(file, `${certificatePem}\n${privateKeyPem}`);
  await scene.addName(name);
  await trust(scene, authority.certificatePem);
  return file;
}

/** Points the names at server1, and has all machines trust the cluster's CA in place of a public one. */
export async function addRoutedNames(scene: Scene, names: readonly string[]): Promise<void> {
  for (const name of names) await scene.addName(name, scene.on('server1').host.address);
  await trust(scene, await waitFor("the cluster's CA", () => scene.sh('swarmd route ca')));
}
