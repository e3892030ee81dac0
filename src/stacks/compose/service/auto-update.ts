/** Reads `deploy.x-auto-update`. */
import { AUTO_UPDATE_INTERVAL_MS } from '../../../model/follow/auto-update.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { bool, checkKeys, durationMs, get, mapping, optional } from '../yaml/reader.ts';
import type { MappingNode } from '../yaml/tree.ts';

/** The key is a boolean, or a mapping with an `interval`. Absent or false: only users change the image. */
export function readAutoUpdate(
  deploy: MappingNode,
  path: string,
  image: string | undefined,
  context: LoadContext,
): ServiceSpec['autoUpdate'] {
  const at = `${path}.deploy.x-auto-update`;
  const node = get(deploy, 'x-auto-update');
  if (node === undefined || (node.kind === 'scalar' && !bool(node, at))) return undefined;
  if (image === undefined || image.includes('@'))
    throw composeError(node.mark, `${at} needs an \`image\` with a tag to follow, and without a digest`);
  if (node.kind === 'scalar') return { intervalMs: AUTO_UPDATE_INTERVAL_MS };
  const config = mapping(node, at);
  checkKeys(config, at, { known: ['interval'] }, context.warnings);
  return { intervalMs: optional(config, at, 'interval', durationMs) ?? AUTO_UPDATE_INTERVAL_MS };
}
