/** The flags with which a manager serves the dashboard. */
import { resolve } from 'node:path';
import { everyAddress } from '../../membership/addresses/host-addresses.ts';
import type { DashboardAddress } from '../../membership/options.ts';
import { parseEndpoint } from '../../rpc/address.ts';
import { fullName, type SwarmdCommand, UsageError } from '../command.ts';
import type { FlagReader } from '../flags/values.ts';
import { savedDashboard, type SavedOptions } from './saved-options.ts';

const DASHBOARD_PORT = 8378;

export function withDashboardFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value(
      '--dashboard-addr <host:port>',
      `as a manager, serve the dashboard over HTTPS (port: ${DASHBOARD_PORT}); http://HOST:PORT behind a proxy, or "none"`,
    )
    .value(
      '--dashboard-certs <dir>',
      'directory with cert.pem and key.pem of the dashboard, or "none" (default: the cluster\'s own)',
    )
    .value(
      '--dashboard-url <url>',
      'https address at which people open the dashboard, or "none" (default: this node\'s)',
    );
}

/** Throws UsageError. */
export function dashboardAddressOf(
  command: SwarmdCommand,
  cwd: string,
  flags: FlagReader,
  saved: SavedOptions,
): DashboardAddress | undefined {
  const invalid = (message: string): UsageError => new UsageError(message, fullName(command));
  const [given, directory, url] = [
    flags.text('dashboard-addr') ?? saved.dashboardAddress,
    flags.text('dashboard-certs') ?? saved.dashboardCertificates,
    flags.text('dashboard-url') ?? saved.dashboardUrl,
  ].map((text) => (text === 'none' ? undefined : text));
  if (given === undefined) return undefined;
  const isPlain = given.startsWith('http://');
  const address = parseEndpoint(given.replace(/^https?:\/\//, ''), DASHBOARD_PORT);
  if (!address.ok) throw invalid(`--dashboard-addr: ${address.reason}`);
  const { host, port } = address.value;
  if (port === 0) throw invalid(`--dashboard-addr: "${given}" has port 0; use a fixed port`);
  if (isPlain && url === undefined)
    throw invalid(
      '--dashboard-addr: plain HTTP is only for a proxy or a route; give its https address with --dashboard-url',
    );
  if (isPlain && directory !== undefined)
    throw invalid('--dashboard-certs: plain HTTP needs no certificate; set it to "none"');
  const parsed = url === undefined ? undefined : URL.parse(url);
  if (parsed !== undefined && (parsed?.protocol !== 'https:' || parsed.href !== `${parsed.origin}/`))
    throw invalid(
      `--dashboard-url: "${url}" is not of the form https://HOST[:PORT]; the dashboard needs a host of its own`,
    );
  return {
    host: host || everyAddress(),
    port,
    isPlain,
    isKnown: false,
    ...(directory === undefined ? {} : { certificates: resolve(cwd, directory) }),
    ...(parsed === undefined ? {} : { url: parsed.origin }),
  };
}

/** Whether the daemon last started with this address and these certificates. */
export function isKnownDashboard(address: DashboardAddress, last: SavedOptions): boolean {
  const { dashboardAddress, dashboardCertificates } = savedDashboard(address);
  return dashboardAddress === last.dashboardAddress && dashboardCertificates === last.dashboardCertificates;
}
