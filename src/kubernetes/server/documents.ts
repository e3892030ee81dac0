/** The paths that name no resource: the version, discovery and OpenAPI. */
import { version } from '../../system/program.ts';
import { discovery, openApi } from '../../manager/controllers/kubernetes/schema/resources.ts';
import { methodNotAllowed, pathNotFound } from '../../manager/controllers/kubernetes/schema/status.ts';
import { jsonReply, type Reply } from './replies.ts';
import { unknownPath } from './routes.ts';

/** Build metadata, unlike a prerelease, also satisfies a chart's constraint without `-0`. */
const VERSION = {
  major: '1',
  minor: '34',
  gitVersion: `v1.34.0+swarmd.${version}`,
  gitCommit: '',
  gitTreeState: '',
  buildDate: '',
  goVersion: '',
  compiler: '',
  platform: `${process.platform}/${process.arch === 'x64' ? 'amd64' : process.arch}`,
};

export function documentAt(method: string, path: string, accept: string | undefined): Reply {
  if (method !== 'GET') throw methodNotAllowed();
  if (/^\/version\/?$/.test(path)) return jsonReply(VERSION);
  const found = discovery(path);
  if (found !== null) return jsonReply(found);
  const schema = path.startsWith('/openapi/') ? openApi(path, accept) : null;
  if (schema !== null) return { status: 200, ...schema };
  throw path.startsWith('/apis/') ? unknownPath(path.slice('/apis/'.length)) : pathNotFound();
}
