import { defineConfig } from "vite";

export default defineConfig({
  build: {
    outDir: "../k8sfromscratch/tools/console/assets",
    emptyOutDir: true,
    // The licenses of the packages require that their text comes with each copy.
    license: { fileName: "licenses.md" },
    modulePreload: { polyfill: false },
    target: "es2022",
  },
});
