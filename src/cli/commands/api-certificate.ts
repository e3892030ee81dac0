/** `api-cert`: certificates for programs that call the API over TCP. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { API_PORT } from '../flags/daemon.ts';
import { fullName, helpGroups, type Run, type SwarmdCommand, UsageError } from '../command.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { printError, printLine } from '../output/format.ts';

/** How a client names what listens on `address`; HOST stands for a name that only the reader knows. */
function clientAddress(address: string): string {
  return address.replace(/^(0\.0\.0\.0|\[::\]|):/, 'HOST:');
}

export function registerApiCertificate(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = program
    .sub('api-cert', 'write a certificate for clients of the API over TCP (see --api-addr)')
    .argument('<folder>', 'where to write ca.pem, cert.pem and key.pem')
    .value('--name <name>', 'whom it is for (default: client)')
    .helpGroup(helpGroups.cluster);
  withConnectionFlags(command as SwarmdCommand).run(run, ([folder], self) => {
    if (folder === undefined) throw new UsageError('give a folder', fullName(self), 1);
    return withApi(self, cli, async (api) => {
      const { name = 'client' } = self.opts<{ name?: string }>();
      const options = { signal: cli.interrupt };
      const issued = await api.call('cluster.certificate', { name, hosts: null }, options);
      const path = resolve(cli.cwd, folder);
      mkdirSync(path, { recursive: true, mode: 0o700 });
      // The names by which docker and its libraries find them.
      for (const [file, text] of [
        ['ca.pem', issued.rootCertificatePem],
        ['cert.pem', issued.certificatePem],
        ['key.pem', issued.privateKeyPem],
      ] as const) {
        writeFileSync(join(path, file), text, { mode: 0o600 });
      }
      printLine(cli, `Whoever has ${path} may do everything with this cluster for 90 days.\n`);
      const { rootRotation } = await api.call('cluster.inspect', {}, options);
      if (rootRotation !== undefined)
        printError(
          cli,
          'warning: the root certificate is being rotated; this certificate ends when that has finished',
        );
      const { apiAddress } = await api.call('info', {}, options);
      const address = clientAddress(apiAddress ?? `:${API_PORT}`);
      printLine(cli, `    export SWARMD_HOST=tcp://${address} SWARMD_CERT_PATH=${path}`);
      printLine(cli, `    export DOCKER_HOST=tcp://${address} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=${path}`);
      if (apiAddress === undefined) {
        printLine(
          cli,
          `\nThis daemon serves no such clients yet: start it with --api-addr 0.0.0.0:${API_PORT}.`,
        );
      }
      return 0;
    });
  });
}
