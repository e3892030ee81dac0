/** `api-cert`: issues client certificates for the API over TCP. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { API_PORT } from '../flags/daemon.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../command.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { printError, printLine, printWarnings } from '../output/format.ts';
import { withTermsFlags } from './access/token.ts';
import { grantText, termsOf } from './access/token-terms.ts';

/** The address that a client dials for a listener; a wildcard becomes the placeholder HOST. */
function clientAddress(address: string): string {
  return address.replace(/^(0\.0\.0\.0|\[::\]|):/, 'HOST:');
}

export function registerApiCertificate(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = program
    .sub('api-cert', 'issue a client certificate for the API over TCP (see --api-addr)')
    .argument('<dir>', 'output directory for ca.pem, cert.pem and key.pem')
    .value('--name <name>', 'name of the client (default: client)');
  withTermsFlags(command, 'what it may do (default: admin)', '90d');
  withConnectionFlags(command).run(run, ([directory], self) => {
    if (directory === undefined) throw new UsageError('an output directory is required', fullName(self), 1);
    const terms = termsOf(self, cli.clock.nowMs());
    return withApi(self, cli, async (api) => {
      const { name = 'client' } = self.opts<{ name?: string }>();
      const issued = await api.call('cluster.certificate', { name, hosts: null, ...terms });
      const path = resolve(cli.cwd, directory);
      mkdirSync(path, { recursive: true, mode: 0o700 });
      // Docker and its client libraries expect these file names.
      for (const [file, text] of [
        ['ca.pem', issued.rootCertificatePem],
        ['cert.pem', issued.certificatePem],
        ['key.pem', issued.privateKeyPem],
      ] as const) {
        writeFileSync(join(path, file), text, { mode: 0o600 });
      }
      const { identity, warnings } = issued;
      printWarnings(cli, warnings);
      const isDefault = identity === undefined || Object.keys(terms).length === 0;
      const grant = isDefault ? 'grants full access to this cluster for 90 days' : grantText(identity);
      printLine(cli, `The certificate in ${path} ${grant}.\n`);
      const { rootRotation } = await api.call('cluster.inspect', {});
      if (rootRotation !== undefined)
        printError(
          cli,
          'warning: the root certificate is being rotated; this certificate becomes invalid when the rotation completes',
        );
      const { apiAddress } = await api.call('info', {});
      const address = clientAddress(apiAddress ?? `:${API_PORT}`);
      printLine(cli, `    export SWARMD_HOST=tcp://${address} SWARMD_CERT_PATH=${path}`);
      printLine(cli, `    export DOCKER_HOST=tcp://${address} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=${path}`);
      if (apiAddress === undefined) {
        printLine(
          cli,
          `\nThis daemon does not serve the API over TCP yet: start it with --api-addr 0.0.0.0:${API_PORT}.`,
        );
      }
    });
  });
}
