/** One image with all the programs. */
import { join } from 'node:path';
import { CACHE, condaPrefix, debianArchive } from '../downloads.ts';

const PACKAGES = [
  'rabbitmq-server python3-pika',
  'redis-server redis-sentinel',
  'wordpress php-cli mariadb-server',
  'postgresql git curl',
  'python3-pymongo',
];

export async function programsArchive(): Promise<string> {
  const gitea = await condaPrefix(join(CACHE, 'gitea'), '--no-deps', 'gitea=1');
  const mongodb = await condaPrefix(join(CACHE, 'mongodb'), 'mongodb=8');
  return await debianArchive('bookworm', PACKAGES.join(' '), [
    `cp ${gitea}/bin/gitea "$1/usr/bin/"`,
    `mkdir -p "$1/opt/bin" "$1/opt/lib"; cp ${mongodb}/bin/mongod "$1/opt/bin/"; cp -a ${mongodb}/lib/*.so* "$1/opt/lib/"`,
  ]);
}
