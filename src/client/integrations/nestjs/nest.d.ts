/** The parts of NestJS that the module uses. They are declared here so that the build needs no Nest. */
declare module '@nestjs/common' {
  export function Inject(token: unknown): PropertyDecorator & ParameterDecorator;
  export const Logger: { warn(message: string, context: string): void };
}

declare module '@nestjs/core' {
  export class HttpAdapterHost {
    readonly httpAdapter?: { getHttpServer(): import('node:http').Server } | null;
  }
  export class ModulesContainer extends Map<string, { metatype: unknown; distance: number }> {
    getRpcTargetRegistry?<T>(): { subscribe(listener: (target: T) => void): unknown };
  }
}
