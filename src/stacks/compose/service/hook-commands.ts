/** Reads Compose's `post_start` and `pre_stop`. */
import { compact } from '../../../base/compact.ts';
import type { HookCommand } from '../../../model/container-spec.ts';
import type { HookAction, Hooks } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { bool, command, fields, get, itemsOf, nullableMap, text, warn } from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';

const KEYS = [
  ['post_start', 'postStart'],
  ['pre_stop', 'preStop'],
] as const;

/** Adds them to `own`, the service's `x-hooks`. A file that has both forms keeps one for each tool. */
export function withHookCommands(
  own: Hooks | undefined,
  service: MappingNode,
  path: string,
  context: LoadContext,
): Hooks | undefined {
  if (context.isProject !== true) return own;
  let hooks = own;
  for (const [key, kind] of KEYS) {
    const node = get(service, key);
    const at = `${path}.${key}`;
    if (node === undefined || (node.kind === 'sequence' && node.items.length === 0)) continue;
    const { mark } = service.entries.get(key) ?? node;
    if (own?.[kind] !== undefined)
      warn(context.warnings, mark, at, `ignored: \`x-hooks.${key}\` replaces it`);
    else hooks = { ...hooks, [kind]: readHookCommands(node, at, context) };
  }
  return hooks;
}

export function readHookCommands(node: YamlNode, path: string, context: LoadContext): HookAction {
  return { kind: 'commands', commands: itemsOf(node, path).map(([item, at]) => readOne(item, at, context)) };
}

function readOne(node: YamlNode, path: string, { warnings, environment }: LoadContext): HookCommand {
  const readers = { command, user: text, workingDir: text, environment: nullableMap, privileged: bool };
  const given = fields(warnings, readers)(node, path);
  if (given.command === undefined) throw composeError(node.mark, `${path} needs a \`command\``);
  if (given.privileged === true)
    warn(
      warnings,
      node.mark,
      `${path}.privileged`,
      'ignored: a hook has the privileges of its service; remove the key',
    );
  const env = [...(given.environment ?? [])].flatMap(([name, written]) => {
    const value = written ?? environment(name);
    return value === undefined ? [] : `${name}=${value}`;
  });
  return {
    command: given.command,
    ...compact({ user: given.user || undefined, dir: given.workingDir || undefined }),
    ...(env.length > 0 && { env: env.sort() }),
  };
}
