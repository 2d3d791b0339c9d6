# Declares the annotation that sets the C++ namespace of the schemas in this folder. It is a copy of
# the annotation in Cap'n Proto's c++.capnp, with the same id. Importing c++.capnp instead would
# require Debian's libcapnp-dev even for uses without C++, such as `capnp decode`.

@0xa14fa4ca483ed4b7;

annotation namespace @0xb9c6f99ebf805f2c (file) :Text;

$namespace("raft");
