/** The name and the control fields of swarmd's Debian package. @see deb(5) */
import { gunzipSync } from 'node:zlib';

export const DEBIAN_ARCH = { x64: 'amd64', arm64: 'arm64' } as const;
type Architecture = keyof typeof DEBIAN_ARCH;

const AR_MAGIC = '!<arch>\n';
const AR_HEADER_BYTES = 60;
const CONTROL_BYTES_MAX = 1024 * 1024;
const CONTROL = /Package: swarmd\nVersion: (\d+\.\d+\.\d+[\w.+~]*)\nArchitecture: (\w+)\n/;

/** In Debian's order only a tilde puts a pre-release before its release. */
export function debianVersion(version: string): string {
  return version.replaceAll('-', '~');
}

export function debFileName(version: string, architecture: Architecture): string {
  return `swarmd_${debianVersion(version)}_${DEBIAN_ARCH[architecture]}.deb`;
}

/** Null unless `bytes` are a complete package of swarmd, as its build writes them. */
export function identifyDeb(
  bytes: Buffer,
): { readonly version: string; readonly architecture: Architecture } | null {
  const members = arMembers(bytes);
  const control = members.get('control.tar.gz');
  if (control === undefined || !members.has('data.tar.gz')) return null;
  let text: string;
  try {
    text = gunzipSync(control, { maxOutputLength: CONTROL_BYTES_MAX }).toString('latin1');
  } catch {
    return null;
  }
  const [, version, name] = CONTROL.exec(text) ?? [];
  const architecture = (['x64', 'arm64'] as const).find((one) => DEBIAN_ARCH[one] === name);
  if (version === undefined || architecture === undefined) return null;
  return { version: version.replaceAll('~', '-'), architecture };
}

/** The members of an ar archive, up to the first that is cut short. */
function arMembers(bytes: Buffer): Map<string, Buffer> {
  const members = new Map<string, Buffer>();
  if (bytes.toString('latin1', 0, AR_MAGIC.length) !== AR_MAGIC) return members;
  for (let offset = AR_MAGIC.length; ;) {
    const start = offset + AR_HEADER_BYTES;
    const [, name, digits] = /^([\w.-]+).*?(\d+) *`\n$/.exec(bytes.toString('latin1', offset, start)) ?? [];
    const size = Number(digits);
    if (name === undefined || start + size > bytes.length) return members;
    members.set(name, bytes.subarray(start, start + size));
    offset = start + size + (size % 2);
  }
}
