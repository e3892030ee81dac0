/**
 * Validation of the whole configuration file before a daemon starts.
 *
 * Client commands skip it: a typo in an unrelated key must not lock the operator out of a running daemon.
 */
import { nearestName } from '../../base/nearest-name.ts';
import { defaultClusterSpec } from '../../model/defaults.ts';
import { parseClusterSpec } from '../../model/validation/objects.ts';
import { parseEndpoint } from '../../rpc/address.ts';
import { type SwarmdCommand, UsageError } from '../command.ts';
import { configError } from './config-file.ts';
import { COMMAND_LINE_ONLY, type FlagValue, flagValueOf } from './config-file-values.ts';
import type { CliEnv } from '../context.ts';
import { configKeys, resolveOptions } from '../flags/daemon.ts';
import { configEntriesOf } from './data-dir.ts';
import { FlagReader } from '../flags/values.ts';

const ENGINE_HOST = /^(none|unix:\/\/.+|(tcp|http):\/\/.+:\d+\/?)$/;

/** Throws UsageError with file and line at the first unknown key or invalid value, even one that a flag overrides. */
export function checkConfigFile(command: SwarmdCommand, cli: CliEnv): void {
  const keys = configKeys();
  const entries = [...configEntriesOf(command, cli)];
  // Values accumulate, and the pool comes last: whether it is large enough depends on the mask length.
  entries.sort(([a], [b]) => Number(a === 'default-addr-pool') - Number(b === 'default-addr-pool'));
  const values: Record<string, FlagValue> = {};
  for (const [name, { mark, value }] of entries) {
    const key = keys.get(name);
    if (key === undefined) throw configError(mark, unknownKey(name, [...keys.keys()]));
    const given = flagValueOf(key, value, cli.home);
    values[key.option.attributeName()] = given;
    const problem = addressProblem(name, given) ?? flagProblem(command, cli, new FlagReader(values));
    if (problem !== null) throw configError(mark, `${name}: ${problem}`);
  }
}

function unknownKey(name: string, known: readonly string[]): string {
  const advice = COMMAND_LINE_ONLY.get(name);
  if (advice !== undefined) return `"${name}" is not allowed in the configuration file; ${advice}`;
  const bare = name.replace(/^-+/, '');
  const near = nearestName(bare, known) ?? known.find((key) => bare.startsWith(key));
  const hint = near === undefined ? `The keys are: ${known.join(', ')}` : `Did you mean "${near}"?`;
  return `unknown key ${JSON.stringify(name)}. ${hint}`;
}

/** Detects address errors that would otherwise appear only when a socket is opened, without a line number. */
function addressProblem(name: string, value: FlagValue): string | null {
  if (typeof value !== 'string') return null;
  const invalid = `invalid address ${JSON.stringify(value)}`;
  if (name === 'engine-host' && !ENGINE_HOST.test(value))
    return `${invalid}; expected unix:///PATH, tcp://HOST:PORT or none`;
  if (!name.endsWith('-addr')) return null;
  const address = parseEndpoint(value, 0);
  const isValid = address.ok && /^(?!\d+$)[\w.:%-]*$/.test(address.value.host);
  if (name === 'data-path-addr')
    return isValid && address.value.port === 0 ? null : `${invalid}; expected an IP address without a port`;
  return isValid ? null : `${invalid}; expected HOST, HOST:PORT or :PORT`;
}

/** Why these values would be rejected as flags, without the name of the flag or field. */
function flagProblem(command: SwarmdCommand, cli: CliEnv, flags: FlagReader): string | null {
  try {
    const { clusterSpec } = resolveOptions(command, cli, {
      dataDir: '/',
      flags,
      saved: {},
      fromFile: [],
    });
    const spec = parseClusterSpec({ ...defaultClusterSpec, ...clusterSpec });
    return spec.ok ? null : spec.reason.replace(/^\w+: /, '');
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return error.message.replace(/^--[\w-]+:? /, '');
  }
}
