# cmake -DFILES=... -DOUTPUT=... -P embed_files.cmake: writes a source file with the contents of the files (ui_files.h).
set(rows "")
foreach(path IN LISTS FILES)
  get_filename_component(name ${path} NAME)
  file(READ ${path} content)
  string(APPEND rows "    {\"${name}\", R\"page(${content})page\"},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"server/http/ui/ui_files.h\"

namespace kvd::server::ui_internal {

std::span<const File> Files() {
  static constexpr File kFiles[] = {
${rows}  };
  return kFiles;
}

}  // namespace kvd::server::ui_internal
")
