/** The order in which a stack's images are built. */
import { hasCode, SwarmdError } from '../base/errors.ts';
import { imageName } from '../model/images/reference.ts';
import { withPrerequisites } from '../model/stack/dependencies.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';
import type { BuildRecipe } from '../model/images/recipe.ts';
import type { ServiceBuild } from '../stacks/compose/service/build.ts';

export function buildLabel({ file, line, key }: ServiceBuild): string {
  return `${file}:${line}: services.${key}.build`;
}

/** It keeps the code of a `cause` that is a limit. */
export function buildError(build: ServiceBuild, reason: string, cause?: unknown): SwarmdError {
  const code = hasCode(cause, 'RESOURCE_EXHAUSTED') ? 'RESOURCE_EXHAUSTED' : 'COMPOSE';
  return new SwarmdError(code, `${buildLabel(build)}: ${reason}`, { cause });
}

/** The builds in the order of the file, except that a service's dependencies come before it. */
export function dependenciesFirst({ builds, services }: StackPlan): ServiceBuild[] {
  const order = withPrerequisites(
    services,
    builds.map(({ service }) => service),
  );
  return builds.toSorted((a, b) => order.indexOf(a.service) - order.indexOf(b.service));
}

/** The builds in their order, except that one whose image is another's context, or among its `bases`, comes before that. */
export function inBuildOrder(
  builds: readonly ServiceBuild[],
  bases?: ReadonlyMap<ServiceBuild, readonly string[]>,
): Map<ServiceBuild, BuildRecipe> {
  const ordered = new Map<ServiceBuild, BuildRecipe>();
  const visit = (build: ServiceBuild, path: readonly ServiceBuild[]): void => {
    const { recipe } = build;
    if (ordered.has(build)) return;
    if ('error' in recipe) throw new SwarmdError('COMPOSE', recipe.error);
    if (path.includes(build)) {
      const cycle = [...path.slice(path.indexOf(build)), build].map(({ key }) => key).join(' -> ');
      throw buildError(build, `additional_contexts form a cycle: ${cycle}`);
    }
    const used = new Set(bases?.get(build)?.map(imageName));
    for (const base of builds) {
      const names = [base.image, ...('tags' in base.recipe ? base.recipe.tags : [])];
      // An image may be built on its own earlier version.
      if (base !== build && !path.includes(base) && names.some((name) => used.has(imageName(name))))
        visit(base, [...path, build]);
    }
    const contexts = Object.entries(recipe.additionalContexts).map(([name, place]) => {
      if (!place.startsWith('service:')) return [name, place] as const;
      const base = builds.find(({ key }) => `service:${key}` === place);
      if (base === undefined)
        throw buildError(build, `${place} is not a deployed service that has a \`build\``);
      visit(base, [...path, build]);
      return [name, `docker-image://${base.image}`] as const;
    });
    ordered.set(build, { ...recipe, additionalContexts: Object.fromEntries(contexts) });
  };
  for (const build of builds) visit(build, []);
  return ordered;
}
