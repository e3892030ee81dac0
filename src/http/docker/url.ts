/** Handles the optional version prefix of API paths, as in `/v1.41/services`. */
import { DockerError } from './errors.ts';
import { VERSION_DEFAULT, VERSION_MAX, VERSION_MIN } from './request.ts';

const PREFIX = /^\/v1\.(\d{1,4})(?=\/)/;

/** The URL without its version. */
export function withoutVersion(url: string): string {
  return url.replace(PREFIX, '');
}

/** 44 for `1.44`; null for anything that is no API version. */
export function minorOf(version: unknown): number | null {
  const minor = /^1\.(\d+)$/.exec(String(version))?.[1];
  return minor === undefined ? null : Number(minor);
}

/** The path of a URL. */
export function pathOf(url: string): string {
  return url.split('?')[0] ?? '';
}

/** The URL's minor API version, or the default if it has none. Throws for an unsupported version. */
export function versionOf(url: string): number {
  const text = PREFIX.exec(url)?.[1];
  if (text === undefined) return VERSION_DEFAULT;
  const version = Number(text);
  if (version > VERSION_MAX) {
    throw new DockerError(
      400,
      `client version 1.${version} is too new. Maximum supported API version is 1.${VERSION_MAX}`,
    );
  }
  if (version < VERSION_MIN) {
    throw new DockerError(
      400,
      `client version 1.${version} is too old. Minimum supported API version is 1.${VERSION_MIN}, please upgrade your client to a newer version`,
    );
  }
  return version;
}
