/** Several compose files may share a project. Finds the services that a `down` with only some of the files leaves alone. */
import { hasCode } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { originOf } from '../../../model/stack/one-off.ts';
import type { Project, ProjectFlags } from '../../../projects/find.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { declaredNames } from './declared.ts';

interface Given {
  readonly stack: string;
  readonly flags: ProjectFlags;
  /** Null if the files cannot be read. */
  readonly project: Project | null;
  /** Null if they do not load. */
  readonly plan: StackPlan | null;
}

/** The deployed services that the files which the command names lack. None if it names no files. */
export async function ofOtherFiles(cli: CliEnv, api: ApiConnection, given: Given): Promise<ServiceView[]> {
  const { stack, project, plan } = given;
  if (!namesFiles(cli, given)) return [];
  const texts = (project?.input.sources ?? []).map(({ text }) => text);
  const declared = plan ? declaredNames(plan) : await namesIn(stack, texts);
  return (await api.call('service.list', { stack })).filter(
    ({ spec, pendingDelete }) => !pendingDelete && !declared.includes(originOf(spec) ?? spec.name),
  );
}

/** A COMPOSE_FILE in `.env` names nothing, because it sets the project's default files. */
function namesFiles({ env }: CliEnv, { flags, project }: Given): boolean {
  if (flags.file.length > 0 || env['COMPOSE_FILE']) return true;
  return flags.envFile.length > 0 && Boolean(project?.input.environment('COMPOSE_FILE'));
}

/** The services of files that do not load, as without their variables. An entry that only amends a service is none. */
async function namesIn(stack: string, texts: readonly string[]): Promise<string[]> {
  const { parseYamlDocuments } = await import('../../../stacks/compose/yaml/tree.ts');
  return texts.flatMap((text) => {
    try {
      return parseYamlDocuments('', text).flatMap((root) => {
        const services = root.kind === 'mapping' ? root.entries.get('services')?.value : undefined;
        if (services?.kind !== 'mapping') return [];
        return [...services.entries].flatMap(([key, { value }]) =>
          value.kind === 'mapping' && ['image', 'build', 'extends'].some((one) => value.entries.has(one))
            ? `${stack}_${key}`
            : [],
        );
      });
    } catch (error) {
      if (hasCode(error, 'COMPOSE')) return [];
      throw error;
    }
  });
}
