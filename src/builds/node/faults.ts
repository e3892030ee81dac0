/** Finds who is at fault for a failed build. The builders report only text, so this has to read it. */
import { registryFailure } from '../../model/images/registry-failure.ts';

/**
 * - `commit`: only another commit, or a login, helps.
 * - `network`: a later attempt may succeed, unless a host is mistyped.
 * - `registry`: it limits pulls or is out of order, perhaps for hours.
 * - `node`, `disk`: another node may succeed.
 */
export type Fault = 'commit' | 'network' | 'registry' | 'node' | 'disk';

/** These two quote the Dockerfile, which may have any words. */
const PARSE_ERROR = /dockerfile parse error/i;
const FAILED_COMMAND = /did not complete successfully|returned a non-zero code|executor failed running/;
/** What apt, apk, pip, npm, curl and Go print if a download breaks. */
const FAILED_DOWNLOAD =
  /Temporary failure (?:resolving|in name resolution)|temporary error \(try again|EAI_AGAIN|ECONNRESET|ETIMEDOUT|Could not resolve host|TLS handshake timeout|i\/o timeout|50[234] +(?:Bad Gateway|Service Unavailable|Gateway Time)/;
const FULL_DISK = /no space left on device/i;
const LOST_ENGINE =
  /connect to the docker|error during connect|error reading from server|code = (?:Unavailable|Canceled)|context canceled|^docker ended with SIG|engine broke off|^aborted$|socket hang up|^(?:connect|read|write|spawn \S+) E[A-Z]+/i;
const OUTAGE =
  /dial (?:tcp|udp)|failed to do request|connection re(?:set|fused)|(?:i\/o|handshake) timeout|Client\.Timeout|deadline exceeded|(?:unexpected|:) EOF$/i;

/** @param output the last lines that the build printed. */
export function faultOf(reason: string, output: string = ''): Fault {
  if (PARSE_ERROR.test(reason)) return 'commit';
  if (FAILED_COMMAND.test(reason)) {
    if (FULL_DISK.test(output)) return 'disk';
    return FAILED_DOWNLOAD.test(output) ? 'network' : 'commit';
  }
  if (FULL_DISK.test(reason)) return 'disk';
  if (LOST_ENGINE.test(reason)) return 'node';
  if (registryFailure('', reason) === 'busy') return 'registry';
  return OUTAGE.test(reason) ? 'network' : 'commit';
}

/** Whether a registry has refused a base image. */
export function isRefusedPull(reason: string): boolean {
  return (
    !PARSE_ERROR.test(reason) && !FAILED_COMMAND.test(reason) && registryFailure('', reason) === 'denied'
  );
}
