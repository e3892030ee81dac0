/** Tells the files that only a person changes from those that a program writes. In doubt, they are data. */
import { basename, join } from 'node:path/posix';
import type { BundleEntry } from '../../model/stack/bundle.ts';
import { seedsOf } from './seeds.ts';
import type { BindUse } from './uses.ts';

/** Database images run these scripts, and write nothing there. */
const INIT_DIRECTORY = /^\/docker-entrypoint(?:-initdb)?\.d(?:\/|$)/;
/** Redis, Sentinel and many web applications rewrite their configuration, so an extension is not enough. */
const READ_FILES = [
  /\.(?:sh|template|cnf|vcl)$/,
  /\/(?:init|schema|seed)[^/]*\.sql$/,
  /\/(?:Caddyfile|haproxy\.cfg|php\.ini|(?:nginx|httpd|postgresql|mosquitto)\.conf)$/,
  /\/(?:alertmanager|envoy|prometheus|traefik)\.(?:ya?ml|toml)$/,
  /\/(?:nginx|apache2|httpd|php)\/.*\.(?:conf|ini)$/,
];
/** What ACME clients renew, and logs. */
const CHANGING =
  /(?:^|\/)(?:\.?(?:letsencrypt|certbot|lego|dehydrated)|\.?acme\.sh|acme-challenge)(?:\/|$)|(?:^|\/)(?:(?:fullchain|privkey)\d*\.\w+|acme\.json)$|\.log$/;

/** Whether the service only reads the bind, even if the compose file omits `:ro`. */
export function isOnlyRead({ mount, target }: BindUse): boolean {
  return mount.readOnly || INIT_DIRECTORY.test(target) || READ_FILES.some((one) => one.test(target));
}

/** The path of a file that a program outside the project probably keeps changing. */
export function changingFile({ path, target }: BindUse, entries: readonly BundleEntry[]): string | undefined {
  const named = entries.map((one) => ({ ...one, name: join(path, one.name) }));
  if (CHANGING.test(basename(target))) return path;
  return named.find(({ name }) => CHANGING.test(name))?.name ?? seedsOf([], named)[0];
}
